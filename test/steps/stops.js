// Hosts that are paused, stopped or cancelled, and runs that no host can end.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { shortLeaseMs } from "./play.js";
import { history, model, parallel, pause, step, tool } from "./program.js";
import { checkPromises, textOf } from "./promises.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Run, Thread } from "./play.js"
 * @typedef {(thread: Thread, first: Host, later: Host) => Promise<void>} Stop
 */

const shop = [
  model("plan", "email", "charge"),
  pause("between"),
  tool("email"),
  tool("charge"),
  model("answer"),
  pause("last"),
];

/** @param {any[]} messages */
const linesOf = (messages) => messages.map(({ role, content }) => `${role}: ${textOf({ value: content })}`);
const beforeCharge = ["user: Hello", "assistant: plan 1.", "tool: email 1"];

/**
 * @param {string} gate
 * @returns {Stop}
 */
const pausedAt = (gate) => async (thread, first, later) => {
  const run = await thread.ask();
  const paused = run
    .start(first, "alone", [parallel(shop, [pause("watch")])], { leaseMs: shortLeaseMs })
    .openAll(gate, "watch");
  await run.reach(paused, gate);
  paused.process.child.kill("SIGSTOP");
  // Until then, the host may rely on its lease and begin a step that can be repeated.
  await sleep(shortLeaseMs / 3 + 50);
  await run.free(paused.epoch);
  const next = run.start(later, "lives", shop).openAll("last");
  await run.reach(next, "last");
  const [{ tail }, began] = [await run.read(), paused.all("began")];

  paused.openAll("watch").process.child.kill("SIGCONT");
  await paused.message("stopped", "watch");
  assert.deepEqual(
    [(await paused.message("done")).status, paused.all("began"), (await run.read()).tail],
    ["fenced", began, tail],
  );
  await run.done(next.openAll());
  await checkPromises(run);
};

/**
 * @param {string} gate
 * @param {string[]} lines
 * @returns {Stop}
 */
const cancelledAt = (gate, lines) => async (thread, host) => {
  const run = await thread.ask();
  const job = run.start(host, "lives", shop, { leaseMs: shortLeaseMs }).openAll(gate);
  await run.reach(job, gate);
  await run.cancel();
  await job.message("stopped", gate);
  await run.done(job, "cancelled");
  assert.deepEqual(linesOf(await run.messages()), lines);
};

/**
 * @param {string} gate
 * @param {string[]} lines
 * @returns {Stop}
 */
const lostAt = (gate, lines) => async (thread, first, later) => {
  const run = await thread.ask();
  const job = run.start(first, "dies", shop).openAll(gate);
  await run.reach(job, gate);
  await run.kill(job, 0);
  await run.ended("lost");
  const next = await thread.ask();
  const reader = next.start(later, "lives", [history, step("answer")]).openAll();
  await next.done(reader);
  assert.deepEqual(linesOf(reader.all("history")[0].messages), [...lines, "user: Hello"]);
};

/**
 * @param {Run} run
 * @param {Host} host
 * @param {string[]} lines
 */
async function checkTooManyTakeovers(run, host, lines) {
  const last = run.start(host, "lives", shop, { maxTakeovers: 1 }).openAll();
  const { error } = await run.done(last, "failed");
  assert.deepEqual([error.code, last.all("called"), linesOf(await run.messages())], ["too_many_takeovers", [], lines]);
}

/** @type {Record<string, Stop>} */
export const stops = {
  "a host that is paused between steps starts nothing when it wakes": pausedAt("between"),
  "a host that is paused in a tool stores nothing when it wakes": pausedAt("charge"),
  "a host that is paused in an answer stores nothing when it wakes": pausedAt("answer"),
  "a cancel stops the agent, and each open call gets a result": cancelledAt("charge", [
    ...beforeCharge,
    "tool: cancelled",
  ]),
  "a cancel keeps the text so far": cancelledAt("plan", ["user: Hello", "assistant: plan 1"]),
  "after a lost run, each call has a result": lostAt("charge", [...beforeCharge, "tool: interrupted"]),
  "a lost run keeps the text so far": lostAt("answer", [...beforeCharge, "tool: charge 1", "assistant: answer 1"]),

  async "takeovers count until a step finishes"(thread, first, later) {
    const run = await thread.ask();
    await run.killAt(first, shop, "plan", { maxTakeovers: 1 });
    await run.killAt(later, shop, "answer", { maxTakeovers: 1 });
    await run.killAt(first, shop, "answer", { maxTakeovers: 1 });
    await checkTooManyTakeovers(run, later, ["user: Hello", "assistant: plan 2.", "tool: email 1", "tool: charge 1"]);
  },

  async "a release does not count as a takeover"(thread, first, later) {
    const run = await thread.ask();
    const released = run.start(first, "lives", shop);
    await run.reach(released, "plan");
    released.release();
    await released.message("stopped", "plan");
    assert.equal((await released.message("done")).status, "released");
    assert.deepEqual(
      (await run.records()).map((record) => record.begin ?? record),
      ["model#1", { released: true, epoch: 1 }],
    );
    await run.killAt(first, shop, "plan", { maxTakeovers: 1 });
    assert.equal((await run.killAt(later, shop, "plan", { maxTakeovers: 1 })).all("began")[0].attempt, 3);
    await checkTooManyTakeovers(run, later, ["user: Hello"]);
  },
};
