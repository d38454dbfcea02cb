// An agent gets each approved call as the run that asked has stored it.
import assert from "node:assert/strict";
import { play } from "./play.js";
import { approved, fail, model, tool } from "./program.js";

/** @import { Host } from "./hosts.js" */
/** @import { Thread } from "./play.js" */

const decide = (/** @type {unknown} */ payload) => ({ resume: [{ interruptId: "ok", status: "resolved", payload }] });
const yes = decide({ approved: true });
const edited = decide({ approved: true, editedArgs: { euros: 900 } });
const call = (/** @type {string} */ delta) => ({
  type: "TOOL_CALL_CHUNK",
  toolCallId: "pay",
  toolCallName: "refund",
  delta,
});
const asks = {
  type: "RUN_FINISHED",
  outcome: { type: "interrupt", interrupts: [{ id: "ok", reason: "approval", toolCallId: "pay" }] },
};

/**
 * Plays a run without a host.
 * @param {Thread} thread
 * @param {object} options
 * @param {object[]} events
 */
async function write(thread, options, ...events) {
  const { path } = await thread.ask(options);
  const { epoch } = await thread.send("POST", `${path}/lease`, { holder: "test" });
  await thread.send("POST", `${path}/events`, events, { "Run-Epoch": String(epoch) });
}

/**
 * Returns the calls that the agent of a decision gets.
 * @param {Thread} thread
 * @param {Host} host
 * @param {object} decision
 */
async function callsAfter(thread, host, decision) {
  const run = await thread.ask(decision);
  const job = run.start(host, "lives", [approved]).openAll();
  await run.done(job);
  return job.all("got", "approved")[0].value;
}

/** @type {Record<string, (thread: Thread, host: Host) => Promise<void>>} */
const scenarios = {
  async "an approved call has no edit, also after a run has started it again"(thread, host) {
    await write(thread, {}, call('{"euros":10}'), asks);
    await write(thread, edited, call('{"euros":900}'), { type: "RUN_ERROR", message: "stopped" });
    assert.deepEqual(await callsAfter(thread, host, edited), [{ name: "refund", arguments: '{"euros":10}' }]);
    assert.deepEqual(await callsAfter(thread, host, {}), [], "the next turn");
  },

  async "an approved call without arguments has an empty object"(thread, host) {
    await write(thread, {}, call(""), asks);
    assert.deepEqual(await callsAfter(thread, host, yes), [{ name: "refund", arguments: "{}" }]);
  },

  async "an approved call of a replaced branch starts no run, and can be denied"(thread, host) {
    await write(thread, {}, call("{}"), asks);
    await write(thread, { newBranch: true }, { type: "RUN_FINISHED" });
    await assert.rejects(thread.ask(yes), /interrupt_outdated/);
    assert.deepEqual(await callsAfter(thread, host, decide({ approved: false })), []);
  },

  async "the older of two independent jobs gets its approved call"(thread, host) {
    await write(thread, { newBranch: true }, call('{"euros":10}'), asks);
    await write(thread, { newBranch: true }, { type: "RUN_FINISHED" });
    assert.deepEqual(await callsAfter(thread, host, yes), [{ name: "refund", arguments: '{"euros":10}' }]);
  },

  async "an approved call that has finished with an edit does not run again"(thread, host) {
    await write(thread, {}, call('{"euros":10}'), asks);
    const first = await thread.ask(edited);
    await first.done(first.start(host, "lives", [model("edit", "pay"), tool("pay"), fail]).openAll(), "failed");
    const second = await thread.ask(yes);
    const job = second.start(host, "lives", [tool("pay")]).openAll();
    await second.done(job);
    assert.deepEqual(job.all("began"), []);
  },
};

/**
 * @param {Host} host
 * @returns {Array<[string, (stage: import("./play.js").Stage) => Promise<void>]>}
 */
export const approvedCallsOf = (host) =>
  Object.entries(scenarios).map(([name, test]) => [
    `${host}: ${name}`,
    (stage) => play(stage, (thread) => test(thread, host)),
  ]);
