// Compares runlog's projections with the published AG-UI client, event by event.
import assert from "node:assert/strict";
import test from "node:test";
import { seedOffset } from "../../js/tests/stage.js";
import { arranged, connect, known, prefixes, whole } from "./client.mjs";
import { digest } from "./digest.mjs";
import { fold, unique } from "./folds.mjs";
import { generate, generateLegal } from "./generate.mjs";
import { corpus, own, recordedRuns, threads, withIds } from "./runs.mjs";

function repeatsAnId(messages) {
  const ids = messages.flatMap(({ id }) => id ?? []);
  return new Set(ids).size < ids.length;
}

const hasSnapshot = (events) => events.some(({ type }) => type === "MESSAGES_SNAPSHOT");

// comparable sorts the messages after a snapshot. The client merges a snapshot into its own order, while a transcript
// has that of the snapshot. joins.test.mjs checks that joined clients get this order.
function comparable({ messages, state }, events, hasOwnOrder = false) {
  const byDigest = (a, b) => digest(a).localeCompare(digest(b));
  return { messages: hasOwnOrder || hasSnapshot(events) ? messages.toSorted(byDigest) : messages, state };
}

// splitsResults reports whether a message of an unknown role stands before a result or an activity. A new result comes
// before that message. The client has dropped it, and so puts the new result behind the others.
function splitsResults(messages) {
  const followsCall = (message) => message?.role === "tool" || message?.role === "activity";
  return messages.some((message, i) => known([message]).length === 0 && followsCall(messages[i + 1]));
}

// repeatsACall reports whether an input has listed a known call in a second message. A transcript has the result after
// the first of these messages, as a prompt does. The client puts it after the last one.
const repeatsACall = (messages) => repeatsAnId(messages.flatMap(({ toolCalls }) => toolCalls ?? []));

// Below, the client gets the same events as our folds, with unique ids.
async function comparePrefixes(runs) {
  const ours = fold(runs);
  let compared = 0;
  for (const [i, run] of unique(runs).entries()) {
    const { rows } = await prefixes(run.events);
    for (const [n, row] of rows.entries()) {
      const { messages, state } = ours[i].prefixes[n];
      if (repeatsAnId(JSON.parse(row).messages)) {
        // from here on, the transcript differs on purpose
        assert.ok(!repeatsAnId(messages), `${run.name}: an id stands twice after event ${n}`);
        break;
      }
      const [got, want] = [{ messages: known(messages), state }, JSON.parse(row)].map((one) =>
        comparable(one, run.events.slice(0, n + 1), splitsResults(messages) || repeatsACall(messages)),
      );
      assert.deepEqual(got, want, `${run.name}: after event ${n}, ${JSON.stringify(run.events[n])}`);
      compared++;
    }
  }
  return compared;
}

// sameEnd checks that a client that joined late has the same result as a client that was there from the start.
async function sameEnd(got, want, events, name) {
  const end = async ({ messages, state }) => comparable({ messages: await arranged(messages), state }, events);
  assert.deepEqual(await end(got), await end(want), name);
}

// comparePreludes joins each valid run before each of its events, and continues with the remaining events.
async function comparePreludes(runs) {
  const ours = fold(runs, "-preludes");
  let joined = 0;
  let illegal = 0;
  for (const [i, run] of unique(runs).entries()) {
    const all = await whole(run.events, { verify: true });
    if (all.error !== null) {
      illegal++;
      continue;
    }
    for (const [n, prelude] of ours[i].preludes.entries()) {
      const rest = run.events.slice(n + 1);
      // A client joins a thread at its last run. After a terminal event there is nothing to join.
      if (rest.some((e) => e.type === "RUN_STARTED") || /RUN_(FINISHED|ERROR)/.test(run.events[n].type)) continue;
      const { row, error } = await whole([...prelude, ...rest], { verify: true });
      assert.equal(error, null, `${run.name}: joined after event ${n}`);
      await sameEnd(JSON.parse(row), JSON.parse(all.row), run.events, `${run.name}: joined after event ${n}`);
      joined++;
    }
  }
  assert.ok(joined > 0 && illegal < runs.length / 2, `${illegal} of ${runs.length} runs are illegal`);
  return `${joined} joins of ${runs.length - illegal} legal runs`;
}

// compareThreads joins valid threads with several runs, also before the last run, and continues with the
// remaining events. With every = 1, it joins at every offset of the last run. It also joins with a client that
// has messages from an earlier run already. That client must not get them twice.
async function compareThreads(list, every) {
  const flat = list.map((t) => ({ ...t, events: t.runs.flat() }));
  const ours = fold(flat, "-preludes");
  let joined = 0;
  let legal = 0;
  for (const [i, { name, runs, events }] of unique(flat).entries()) {
    const all = await whole(events, { verify: true });
    if (all.error !== null) continue;
    legal++;
    const want = JSON.parse(all.row);
    const last = events.length - runs.at(-1).length;
    const ends = runs.slice(0, -1).map((_, n) => runs.slice(0, n + 1).flat().length);
    const seeds = [];
    for (const end of ends) seeds.push(JSON.parse((await whole(events.slice(0, end), { verify: true })).row));
    // Activities exist only in the client. It does not send them.
    const toSeeds =
      ends.length === 0
        ? []
        : fold(
            seeds.map((s) => ({
              name,
              events: flat[i].events,
              held: s.messages.filter((m) => m.role !== "activity").map((m) => m.id),
            })),
            "-preludes",
          );
    for (const [n, prelude] of ours[i].preludes.entries()) {
      if (/RUN_(FINISHED|ERROR)/.test(events[n].type) || (n + 1 < last ? n % 7 !== 0 : n % every !== 0)) continue;
      const rest = [...prelude, ...events.slice(n + 1)];
      const { row, error } = await whole(rest, { verify: true });
      assert.equal(error, null, `${name}: joined after event ${n}`);
      await sameEnd(JSON.parse(row), want, events, `${name}: joined after event ${n}`);
      joined++;
      const s = ends.filter((end) => end <= n + 1).length - 1;
      if (s < 0) continue;
      const again = await whole([...toSeeds[s].preludes[n], ...events.slice(n + 1)], { verify: true, seed: seeds[s] });
      assert.equal(again.error, null, `${name}: holding event ${ends[s]}, joined after event ${n}`);
      await sameEnd(JSON.parse(again.row), want, events, `${name}: holding event ${ends[s]}, joined after event ${n}`);
      joined++;
    }
  }
  assert.ok(joined > 0, "no thread was joined");
  return `${joined} joins of ${legal} legal threads`;
}

// split turns a stream with several runs into a thread.
function split({ name, events }) {
  const runs = [];
  for (const e of events) {
    if (e.type === "RUN_STARTED" || runs.length === 0) runs.push([]);
    runs.at(-1).push(e);
  }
  return { name, runs };
}

const ofCorpus = corpus().map((r) => ({ name: r.name, events: withIds(r.events) }));
const numbered = (count, make) =>
  Array.from({ length: count }, (_, i) => ({ name: `seed ${seedOffset + i}`, events: make(seedOffset + i) }));
const seeds = Number(process.env.AGUI_SEEDS ?? 100);

if (recordedRuns.length === 0) test.skip("recorded runs: RUNLOG_CORPUS is not set");
test("every prefix of the corpus", async (t) => {
  t.diagnostic(`${await comparePrefixes(ofCorpus)} prefixes of ${ofCorpus.length} runs`);
});
test("every prefix of our own runs", async (t) => {
  t.diagnostic(`${await comparePrefixes(own())} prefixes`);
});
test("every prefix of random runs", async (t) => {
  t.diagnostic(`${await comparePrefixes(numbered(seeds, (i) => generate(i, 60)))} prefixes of ${seeds} runs`);
});
test("a run in which the client repeats an id", async () => {
  // The second use of "m" gets the id that the third message has.
  const messages = ["m", "m", "m--2"].map((id, n) => ({ id, role: "user", content: `text ${n}` }));
  const events = [{ type: "MESSAGES_SNAPSHOT", messages }];
  assert.ok(
    (await prefixes(unique([{ name: "repeats", events }])[0].events)).rows.some((row) =>
      repeatsAnId(JSON.parse(row).messages),
    ),
  );
  await comparePrefixes([{ name: "repeats", events }]);
});
test("a run whose input lists a waiting call in a second message", async () => {
  const toolCalls = [{ id: "c", type: "function", function: { name: "f", arguments: "{}" } }];
  const start = (runId, id) => ({
    type: "RUN_STARTED",
    threadId: "t",
    runId,
    input: { threadId: "t", runId, messages: [{ id, role: "assistant", toolCalls }] },
  });
  const result = { type: "TOOL_CALL_RESULT", messageId: "result", toolCallId: "c", content: "rain" };
  const events = [start("r1", "first"), { type: "RUN_FINISHED", threadId: "t", runId: "r1" }, start("r2", "second")];
  const runs = [{ name: "second message", events: [...events, result] }];
  const ids = ({ messages }) => messages.map(({ id }) => id);
  assert.deepEqual(ids(fold(runs)[0].prefixes.at(-1)), ["first", "result", "second"]);
  assert.deepEqual(ids(JSON.parse((await whole(runs[0].events)).row)), ["first", "second", "result"]);
  assert.equal(await comparePrefixes(runs), 4);
});
test("joining the corpus anywhere", async (t) => {
  t.diagnostic(`${await comparePreludes(ofCorpus)}`);
});
test("joining our own runs anywhere", async (t) => {
  t.diagnostic(`${await comparePreludes(own())}`);
});
test("joining random legal runs anywhere", async (t) => {
  t.diagnostic(`${await comparePreludes(numbered(Math.ceil(seeds / 2), generateLegal))}`);
});
test("joining threads of the corpus", async (t) => {
  t.diagnostic(await compareThreads(threads(), Number(process.env.AGUI_EVERY ?? 5)));
});
test("joining our own threads anywhere", async (t) => {
  t.diagnostic(
    await compareThreads(
      own()
        .map(split)
        .filter((r) => r.runs.length > 1),
      1,
    ),
  );
});
test("connectAgent at the end of a thread", async () => {
  for (const thread of unique(own())
    .map(split)
    .filter((r) => r.runs.length > 1)) {
    const events = thread.runs.flat();
    const all = await whole(events, { verify: true });
    if (all.error !== null) continue;
    const n = events.length - 2;
    const agent = await connect([...fold([{ ...thread, events }], "-preludes")[0].preludes[n], ...events.slice(n + 1)]);
    await sameEnd(agent, JSON.parse(all.row), events, thread.name);
    assert.equal(agent.isRunning, false, thread.name);
  }
});
