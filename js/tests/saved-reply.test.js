// Which branches `answerOf` reads. test/js/route.test.js tests its results with the AI SDK.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { answerOf } from "../ai-sdk.js";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => void (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

const says = (/** @type {string} */ id) => ({ messages: [{ id, role: "user", content: id }] });
const text = (/** @type {string} */ messageId) => ({ type: "TEXT_MESSAGE_CHUNK", messageId, delta: "Done." });
/** @param {string} toolCallId */
const call = (toolCallId) => ({ type: "TOOL_CALL_CHUNK", toolCallId, toolCallName: "pay", delta: "{}" });
/** @param {string} toolCallId */
const result = (toolCallId) => ({ type: "TOOL_CALL_RESULT", messageId: `${toolCallId}!`, toolCallId, content: "ok" });
const done = { type: "RUN_FINISHED" };
/** @param {string} id */
const asks = (id) => ({ ...done, outcome: { type: "interrupt", interrupts: [{ id, reason: "ok", toolCallId: id }] } });
/** @param {string} interruptId */
const approves = (interruptId) => ({ resume: [{ interruptId, status: "resolved", payload: { approved: true } }] });
/**
 * Returns the two runs of a turn with an approval.
 * @param {string} id
 */
const approvedTurn = (id) => [
  [says(`u-${id}`), call(id), asks(id)],
  [approves(id), result(id), text(`a-${id}`), done],
];

/**
 * Writes a thread. It returns the versions that `answerOf` gives for the last run, and the branches that it has read.
 * @param {object[][]} runs the input of each run, and then its events
 */
async function savedAfter(runs) {
  const threadId = crypto.randomUUID();
  for (const [i, [input, ...events]] of runs.entries()) {
    const body = JSON.stringify([{ type: "RUN_STARTED", threadId, input }, ...events]);
    const response = await fetch(`${cluster.urls[0]}/v1/runs/${threadId}.${i}/events`, { method: "POST", body });
    assert.ok(response.ok, await response.text());
  }
  const runId = `${threadId}.${runs.length - 1}`;
  /** @type {string[]} */
  const reads = [];
  const log = runlog(cluster.urls, {
    fetch(url, init) {
      reads.push(...(/\.(\d+\/\w+)\?scope=branch/.exec(String(url))?.slice(1) ?? []));
      return fetch(url, init);
    },
  });
  const saved = await answerOf(log, runId);

  // Without the origins of the messages, `answerOf` reads the older branches, and must get the same.
  const withoutOrigins = runlog(cluster.urls, {
    async fetch(url, init) {
      const response = await fetch(url, init);
      if (!String(url).includes("/transcript")) return response;
      return Response.json({ .../** @type {object} */ (await response.json()), messageRunIds: [] });
    },
  });
  assert.deepEqual(await answerOf(withoutOrigins, runId), saved);
  const versions = [...(saved?.earlier ?? []), saved].map((row) => `${row?.message.id} ${row?.version}`);
  return { versions, reads };
}

it("after an approval, answerOf reads no older branch, and one tool history", async () => {
  assert.deepEqual(await savedAfter(["a", "b", "c"].flatMap(approvedTurn)), {
    versions: ["u-c-answer 2"],
    reads: ["5/transcript", "5/transcript", "5/tools"],
  });
});

it("a reply that leaves a call to the frontend needs no second tool history", async () => {
  const { reads } = await savedAfter([...approvedTurn("a"), [says("u"), call("form"), done]]);
  assert.deepEqual(reads, ["2/transcript", "2/tools", "2/transcript"]);
});

it("a result that comes with the next message gives the previous reply a new version", async () => {
  const { versions } = await savedAfter([
    [says("u1"), call("c"), asks("c")],
    [{ ...says("u2"), ...approves("c") }, result("c"), text("a2"), done],
  ]);
  assert.deepEqual(versions, ["u1-answer 2", "u2-answer 1"]);
});

it("the version starts again if a snapshot has removed the turn in between", async () => {
  const messages = [...says("u1").messages, { id: "a1", role: "assistant", content: "Done." }];
  const { versions } = await savedAfter([
    [says("u1"), text("a1"), done],
    [says("u2"), text("a2"), done],
    [{}, { type: "MESSAGES_SNAPSHOT", messages }, done],
  ]);
  assert.deepEqual(versions, ["u1-answer 1"]);
});

it("a run without a reply does not count for the version", async () => {
  const { versions } = await savedAfter([...approvedTurn("a"), [says("u"), done], [{}, text("late"), done]]);
  assert.deepEqual(versions, ["u-answer 1"]);
});
