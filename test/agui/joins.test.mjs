// Sends to the published client what joined clients get. No sequence of events that a run accepts may make the
// client fail. Readers of a strict run must have its transcript at the end.
import assert from "node:assert/strict";
import test from "node:test";
import { isDeepStrictEqual } from "node:util";
import { seedOffset } from "../../js/tests/stage.js";
import { arranged, known, whole } from "./client.mjs";
import { fold } from "./folds.mjs";
import { anySequence, generate, generateLegal } from "./generate.mjs";
import { corpus, own, recordedRuns } from "./runs.mjs";

const seeds = Number(process.env.AGUI_SEEDS ?? 100);
const places = 12;
const numbered = (count, make) =>
  Array.from({ length: count }, (_, i) => ({ name: `seed ${seedOffset + i}`, events: make(seedOffset + i) }));

// firstRun returns a recorded stream up to its first terminal event, as a log has it.
function firstRun({ name, events }) {
  const end = events.findIndex((e) => /^RUN_(FINISHED|ERROR)$/.test(e.type));
  return { name, events: end < 0 ? events : events.slice(0, end + 1) };
}

// unattributed removes the owner of each message. If an agent's events contradict each other, the client uses
// the first owner.
const unattributed = (messages) => messages.map(({ subagentRunId, ...m }) => m);

/**
 * Lets clients join runs at several positions and read to the end.
 * @param {{name: string, events: object[]}[]} runs
 * @param {string[]} flags of the command beside this file
 */
async function survive(runs, ...flags) {
  const wrong = [];
  let clients = 0;
  let strict = 0;
  for (const [i, run] of fold(runs, "-joins", String(places), ...flags).entries()) {
    if (run.refused === undefined) strict++;
    for (const [n, events] of (run.clients ?? []).entries()) {
      clients++;
      const { row, error } = await whole(events, { verify: true });
      const what = `${runs[i].name}${run.refused === undefined ? "" : " (lenient)"}, client ${n}`;
      if (error !== null) {
        wrong.push(`${what}: ${error}`);
        continue;
      }
      if (run.refused !== undefined) continue;
      const [got, want] = (await Promise.all([JSON.parse(row).messages, known(run.messages)].map(arranged))).map(
        unattributed,
      );
      const first = [...got, undefined].findIndex((m, k) => !isDeepStrictEqual(m, want[k]));
      if (first >= 0)
        wrong.push(
          `${what}: message ${first} is ${JSON.stringify(got[first])}, not ${JSON.stringify(want[first])}`.slice(
            0,
            800,
          ),
        );
    }
  }
  assert.equal(
    wrong.length,
    0,
    `${wrong.length} of ${clients} clients:\n${wrong.slice(0, Number(process.env.AGUI_SHOW ?? 20)).join("\n")}`,
  );
  assert.ok(clients > 0);
  return `${clients} clients of ${runs.length} runs, ${strict} of them strict`;
}

if (recordedRuns.length === 0) test.skip("recorded runs: RUNLOG_CORPUS is not set");
test("clients join runs of the corpus", async (t) => {
  t.diagnostic(await survive(corpus().map(firstRun)));
});
test("clients join our own runs", async (t) => t.diagnostic(await survive(own().map(firstRun))));
test("clients join legal runs", async (t) => t.diagnostic(await survive(numbered(seeds, generateLegal))));
test("clients join strict runs whose steps, spans and subagents do not pair up", async (t) => {
  t.diagnostic(await survive(numbered(2 * seeds, anySequence), "-strict"));
});
test("clients join lenient runs", async (t) =>
  t.diagnostic(await survive(numbered(seeds, (i) => generate(i, 60)).map(firstRun))));

test("a client keeps nothing of a first message whose role it does not know", async () => {
  const question = { id: "q", role: "user", content: "Hello" };
  const events = [
    { type: "RUN_STARTED", threadId: "t", runId: "r", input: { threadId: "t", runId: "r", messages: [question] } },
    { type: "MESSAGES_SNAPSHOT", messages: [{ id: "n", role: "narrator", content: "Later" }, question] },
  ];
  await survive([{ name: "narrator", events }]);
});

test("a client moves an activity that a snapshot replaces by a later message", async () => {
  const plan = { id: "a", role: "activity", activityType: "plan", content: {} };
  const messages = [
    { id: "q", role: "user", content: "Hello" },
    { id: "a", role: "assistant", content: "Hi" },
  ];
  const events = [
    { type: "RUN_STARTED", threadId: "t", runId: "r", input: { threadId: "t", runId: "r", messages: [plan] } },
    { type: "MESSAGES_SNAPSHOT", messages },
  ];
  await survive([{ name: "activity", events }]);
});

// withdrawing makes about half of a run's END events withdraw their message or call.
function withdrawing({ name, events }, seed) {
  const chosen = (e, i) => /^(TEXT_MESSAGE|REASONING_MESSAGE|TOOL_CALL)_END$/.test(e.type) && (i * 7 + seed) % 5 < 3;
  return {
    name,
    events: events.map((e, i) => (chosen(e, i) ? { ...e, metadata: { ...e.metadata, "runlog.withdrawn": true } } : e)),
  };
}
test("clients join runs that withdraw messages and calls", async (t) => {
  const some = Math.ceil(seeds / 2);
  t.diagnostic(await survive([...own().map(firstRun), ...numbered(some, generateLegal)].map(withdrawing)));
  // The client remembers the agent of a withdrawn call. So here, no other agent starts a call with the same id.
  const oneAgent = (i) =>
    anySequence(i).map((e) => (e.type.startsWith("SUBAGENT") ? e : { ...e, subagentRunId: undefined }));
  t.diagnostic(await survive(numbered(some, oneAgent).map(withdrawing), "-strict"));
  t.diagnostic(
    await survive(
      numbered(some, (i) => generate(i, 60))
        .map(firstRun)
        .map(withdrawing),
    ),
  );
});
