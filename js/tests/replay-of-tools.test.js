// An agent that returns events begins again after a takeover. By default, that must not run its tools twice.
import assert from "node:assert/strict";
import { it } from "node:test";
import { runlog } from "../index.js";
import { cluster, log } from "./shared-cluster.js";
import { until } from "./stage.js";

const text = [
  { type: "TEXT_MESSAGE_START", messageId: "m", role: "assistant" },
  { type: "TEXT_MESSAGE_CONTENT", messageId: "m", delta: "Hello" },
  { type: "TEXT_MESSAGE_END", messageId: "m" },
];
const call = [
  { type: "TOOL_CALL_START", toolCallId: "c1", toolCallName: "mail" },
  { type: "TOOL_CALL_END", toolCallId: "c1" },
];
const result = { type: "TOOL_CALL_RESULT", toolCallId: "c1", messageId: "r1", content: "Sent" };

/** @param {any[]} events */
const hangingAfter = (events) =>
  async function* (/** @type {{ signal: AbortSignal }} */ { signal }) {
    yield* events;
    await new Promise((stopped) => signal.addEventListener("abort", stopped));
  };

/**
 * Returns the id of a run whose host has left after these events.
 * @param {any[]} events
 */
async function leftAfter(events) {
  const leaving = new AbortController();
  const { runId, done } = await log.record(hangingAfter(events), { signal: leaving.signal, takeoverMs: 60_000 });
  await until("the events are stored", async () => (await log.run(runId))?.tail === 1 + events.length);
  leaving.abort();
  await done;
  return runId;
}

/** @param {string} runId */
const endOf = async (runId) => (await log.run(runId))?.error?.code ?? (await log.run(runId))?.status;

const asks = { id: "u1", role: "user", content: "Mail Ann." };
const mails = {
  id: "a1",
  role: "assistant",
  toolCalls: [{ id: "c1", type: "function", function: { name: "mail", arguments: "{}" } }],
};

it("replays if only an earlier turn in a snapshot has a call", async () => {
  const events = [{ type: "MESSAGES_SNAPSHOT", messages: [asks, mails, { ...asks, id: "u2" }] }, ...text];
  const runId = await leftAfter(events);
  const { done } = await log.record(() => events, { runId });
  await done;
  assert.equal(await endOf(runId), "completed");
});

const logs = {
  "a call in a snapshot": [{ type: "MESSAGES_SNAPSHOT", messages: [asks, mails] }],
  "a call and its result": [...text, ...call, result],
  "the start of a call": call.slice(0, 1),
  "a call in a chunk": [{ type: "TOOL_CALL_CHUNK", toolCallId: "c1", toolCallName: "mail", delta: "{}" }],
  "only a result, as after an approval": [result],
};
for (const [name, events] of Object.entries(logs)) {
  it(`record fails the run before it calls the agent, if the log has ${name}`, async () => {
    const runId = await leftAfter(events);
    let calls = 0;
    await (
      await log.record(() => (calls++, events), { runId })
    ).done;
    assert.deepEqual([await endOf(runId), calls], ["tool_not_durable", 0]);
  });
}

it("record closes a stream that it must not read", async () => {
  const runId = await leftAfter(call);
  let isCancelled = false;
  await (
    await log.record(new ReadableStream({ cancel: () => void (isCancelled = true) }), { runId })
  ).done;
  assert.deepEqual([await endOf(runId), isCancelled], ["tool_not_durable", true]);
});

it("a replay goes on without a tool call, with the option, or from a list", async () => {
  const events = [...call, result];
  /** @type {Array<[any[], any, import("../index.js").RecordOptions?]>} */
  const cases = [
    [text, () => [...text, ...events]],
    [events, () => events, { onTakeover: "replay" }],
    [events, () => text, { onTakeover: "continue" }],
    [events, events],
  ];
  for (const [stored, source, options] of cases) {
    const { done } = await log.record(source, { runId: await leftAfter(stored), ...options });
    assert.equal((await done).status, "completed");
  }
});

it("serve fails the run before it calls the agent", async (t) => {
  const agent = crypto.randomUUID();
  const [first, second] = [runlog(cluster.urls), runlog(cluster.urls)];
  t.after(() => second.close());
  const { runId } = await log.ask({}, { agent });
  first.serve(hangingAfter([...call, result]), { agent, onEnd() {} }).catch(() => {});
  await until("the result is stored", async () => (await log.run(runId))?.tail === 4);
  await first.close();

  let calls = 0;
  second.serve(() => (calls++, [...call, result]), { agent, onEnd() {} }).catch(() => {});
  await until("the run has ended", async () => (await log.run(runId))?.ended);
  assert.deepEqual([await endOf(runId), calls], ["tool_not_durable", 0]);
});
