// The alignment of this package and the one of the server must agree, for random runs that are sent again.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { Alignment } from "../src/event-sources/alignment.js";
import { random, startCluster } from "./stage.js";

/** @type {Awaited<ReturnType<typeof startCluster>>} */
let cluster;
before(async () => {
  cluster = await startCluster();
});
after(() => cluster.stop());

/** @typedef {(most: number) => number} Pick returns a number from 0 to most-1 */

/**
 * Returns a random run with texts, calls and chunks that are open at the same time.
 * @param {Pick} pick
 */
function walk(pick) {
  /** @type {any[]} */
  const events = [{ type: "RUN_STARTED" }];
  /** @type {Map<string, "TEXT_MESSAGE" | "REASONING_MESSAGE" | "TOOL_CALL">} */
  const open = new Map();
  const idOf = (/** @type {string} */ kind, /** @type {string} */ id) =>
    kind === "TOOL_CALL" ? { toolCallId: id } : { messageId: id };
  const delta = () => "abcäé🚀\n".slice(pick(4), 4 + pick(5)).repeat(pick(3));
  for (let steps = 5 + pick(25), id = 0; steps > 0; steps--) {
    const [key, kind] = [...open][pick(open.size + 1)] ?? [];
    if (key && kind && pick(4) > 0) {
      events.push({ type: `${kind}_${kind === "TOOL_CALL" ? "ARGS" : "CONTENT"}`, ...idOf(kind, key), delta: delta() });
    } else if (key && kind) {
      events.push({ type: `${kind}_END`, ...idOf(kind, key) });
      open.delete(key);
    } else if (pick(3) > 0) {
      const started = /** @type {const} */ (["TEXT_MESSAGE", "REASONING_MESSAGE", "TOOL_CALL"])[pick(3)];
      open.set(`i${++id}`, started);
      const role = {
        TEXT_MESSAGE: { role: "assistant" },
        REASONING_MESSAGE: { role: "reasoning" },
        TOOL_CALL: { toolCallName: "f" },
      }[started];
      events.push({ type: `${started}_START`, ...idOf(started, `i${id}`), ...role });
    } else {
      events.push(
        [
          { type: "CUSTOM", name: "n", value: pick(3) },
          { type: "RAW", event: { n: pick(3) } },
          { type: "STATE_SNAPSHOT", snapshot: { b: 1, a: [pick(3)] } },
          { type: "TEXT_MESSAGE_CHUNK", messageId: `c${id}`, delta: delta() },
          { type: "STATE_DELTA", delta: [{ op: "add", path: "/x", value: pick(3) }] },
          { type: "CUSTOM", name: "progress", value: null },
        ][pick(6)],
      );
    }
  }
  for (const [key, kind] of open) events.push({ type: `${kind}_END`, ...idOf(kind, key) });
  return [...events, { type: "RUN_FINISHED" }];
}

/**
 * Returns the run as a second execution may send it: texts are divided and mixed differently, and some notices are
 * missing.
 * @param {Pick} pick
 * @param {any[]} events
 */
function again(pick, events) {
  /** @type {any[]} */
  const sent = [];
  const isDelta = (/** @type {any} */ event) => /_(CONTENT|ARGS)$/.test(event?.type);
  const idOf = (/** @type {any} */ { messageId, toolCallId }) => messageId ?? toolCallId;
  for (const event of events) {
    const last = sent.at(-1);
    if (isDelta(event)) {
      const at = pick(event.delta.length + 1);
      if (isDelta(last) && idOf(last) === idOf(event) && pick(2)) last.delta += event.delta;
      else if (isDelta(last) && idOf(last) !== idOf(event) && pick(2)) sent.splice(-1, 0, { ...event });
      else if (pick(2))
        sent.push({ ...event, delta: event.delta.slice(0, at) }, { ...event, delta: event.delta.slice(at) });
      else sent.push({ ...event });
    } else if (event.type !== "CUSTOM" || pick(3) > 0) {
      sent.push({ timestamp: pick(1000), ...event });
    }
  }
  return sent;
}

/**
 * @param {any[]} log
 * @param {any[]} sent
 */
async function align(log, sent) {
  const result = [...log];
  const alignment = new Alignment(async (from) => log.slice(from, from + 7), {
    runId: "",
    threadId: "",
    tail: log.length,
  });
  try {
    for (const [i, event] of sent.entries()) {
      if (alignment.done) return { events: [...result, ...sent.slice(i)] };
      await alignment.take(JSON.stringify(event));
      result.push(...alignment.missing().map((json) => JSON.parse(json)));
    }
    alignment.end();
    result.push(...alignment.missing().map((json) => JSON.parse(json)));
    return { events: result };
  } catch (/** @type {any} */ error) {
    return { offset: error.problem.offset, field: error.problem.field };
  }
}

/**
 * @param {string} path
 * @param {unknown} body
 * @param {Record<string, string>} [headers]
 */
async function post(path, body, headers) {
  const response = await fetch(cluster.urls[0] + path, { method: "POST", body: JSON.stringify(body), headers });
  return { ok: response.ok, ...(await response.json()) };
}

/**
 * @param {string} runId
 * @param {any[]} log
 * @param {any[]} sent
 */
async function replay(runId, log, sent) {
  await post("/v1/runs", { runId, holder: "h", started: false });
  const epoch = { "Run-Epoch": "1" };
  if (log.length > 0) assert.ok((await post(`/v1/runs/${runId}/events`, log, epoch)).ok);
  const { ok, code, offset, field, detail } = await post(`/v1/runs/${runId}/replay`, sent, epoch);
  if (code === "diverged") return { offset, field };
  if (code === "invalid_event") return undefined; // the change has made the run impossible
  assert.ok(ok, detail);
  const { events } = await (await fetch(`${cluster.urls[0]}/v1/runs/${runId}/events?consistency=linearizable`)).json();
  return { events: events.map((/** @type {any} */ { event }) => event) };
}

it("agrees with the server", async () => {
  const outcomes = { same: 0, different: 0 };
  const seeds = Number(process.env.SEEDS ?? 100);
  const hasBothOutcomes = () => outcomes.same > 30 && outcomes.different > 5;
  for (let seed = 1; seed <= seeds || (!hasBothOutcomes() && seed <= 10 * seeds); seed++) {
    const next = random(seed);
    const pick = (/** @type {number} */ most) => Math.floor(next() * most);
    const run = walk(pick);
    const log = run.slice(0, pick(run.length));
    const sent = again(pick, run);
    if (seed % 3 === 0) {
      const changed = sent[pick(sent.length)];
      for (const member of ["messageId", "toolCallId", "delta", "snapshot", "toolCallName"]) {
        if (typeof changed[member] === "string") changed[member] += "!";
      }
    }
    const [here, there] = await Promise.all([align(log, sent), replay(`seed-${seed}`, log, sent)]);
    if (there === undefined) continue;
    assert.deepEqual(
      here,
      there,
      `seed ${seed}\nlog\n${log.map((e) => JSON.stringify(e)).join("\n")}\nsent\n${sent.map((e) => JSON.stringify(e)).join("\n")}`,
    );
    outcomes[here.events ? "same" : "different"]++;
  }
  assert.ok(hasBothOutcomes(), JSON.stringify(outcomes));
});
