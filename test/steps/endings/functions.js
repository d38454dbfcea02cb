// If the end of a run lets other work begin, a cancel or a timeout waits for the functions that run. Other ends wait if
// they start a deferred child.
import assert from "node:assert/strict";
import { until } from "../../../js/tests/stage.js";
import { cutOff, stop, withEnoughTime } from "../office.js";
import { Run, Thread, shortLeaseMs } from "../play.js";
import { defer, inbox, native, parallel, pause, step, uncaught } from "../program.js";
import { hourMs } from "../waits/sleeps.js";

/**
 * @import { Asked, Office } from "../office.js"
 * @import { Job } from "../processes.js"
 */

/** It is longer than a host waits for the agent of any other run. */
const withinMs = 4000;
/** No test waits so long. */
const neverMs = 600_000;
const work = step("work", { deaf: true });

/** @param {Office} office */
const limited = (office) => ({ limit: { key: office.prefix, max: 1 } });

/**
 * Cancels a run at the gate of `work`. The cluster must end it, because its host does not.
 * @param {Asked} asked
 * @param {Job} host
 */
async function checkWaits({ run, job }, host) {
  await job.message("gate", "work");
  await run.cancel(withinMs);
  assert.equal((await run.ended("cancelled")).lease.state, "lapsed");
  await stop(host);
}

const late = step("late", { deaf: true, timeoutMs: 1000 });

/**
 * Checks an end after `late`, whose function never returns. So the run must wait for the whole 10 s, but not for ever.
 * @param {string} status
 * @param {Array<typeof late>} program
 */
const waitsBefore = (status, program) => async (/** @type {Office} */ office) => {
  const { run, job } = await office.ask([defer("refund", office.child([]), { on: [status] }), ...program]);
  const host = office.serve();
  job.openAll("late");
  const { startedAt, endedAt } = await run.ended(status);
  assert.ok(endedAt - startedAt >= 10_000, `it has ended after ${endedAt - startedAt} ms`);
  await (await run.child()).ended("completed");
  await stop(host);
};

/** @type {import("../waits/sleeps.js").Scenarios} */
export const functions = {
  "a failure that starts a deferred child waits for a step that has timed out": waitsBefore("failed", [uncaught(late)]),
  "so does a return": waitsBefore("completed", [late]),
  "so does a question": waitsBefore("waiting", [late, step("again", { asks: true })]),

  async "the signal aborts at once, and the refund follows the charge"(office) {
    const refund = office.child([]);
    const { run, job } = await office.ask([defer("refund", refund), parallel([work], [step("listens")])]);
    const host = office.serve();
    await Promise.all([job.message("gate", "work"), job.message("gate", "listens")]);
    await run.cancel(neverMs);
    await job.message("stopped", "listens");
    assert.deepEqual([(await run.read()).cancelWaits, refund.job.all("called")], [true, []]);
    job.open("work");
    await (await run.child()).ended("completed");
    assert.deepEqual(job.all("got", "work"), []);
    await stop(host);
  },

  async "a cancel waits if an earlier host has deferred a child inside a step"(office) {
    const asked = await office.ask([
      step("outer", { inner: [defer("refund", office.child([]))] }),
      inbox("wake", hourMs),
      work,
    ]);
    asked.job.openAll("work");
    const host = office.serve();
    await asked.run.asleep("message");
    await office.say(asked.run, "wake up");
    await checkWaits(asked, host);
  },

  async "a cancel waits for a function that blocks, if the run has a limit"(office) {
    await checkWaits(await office.ask([native("hangs in a step")], limited(office)), office.serve());
  },

  async "a cancel waits for a function whose step has timed out"(office) {
    const asked = await office.ask([late, step("work")], limited(office));
    await checkWaits(asked, office.serve());
  },

  async "a cancel waits if the agent has got a concurrency meanwhile"(office) {
    const agent = office.prefix;
    const asked = await office.ask([work], { agent });
    const host = office.serve({ agent });
    await asked.job.message("gate", "work");
    await asked.run.thread.send("PATCH", `/v1/agents/${agent}`, { concurrency: 1 });
    await checkWaits(asked, host);
  },

  async "a cancel waits if the run has a schedule"(office) {
    const { job, input } = office.child([work]);
    const thread = new Thread(office.stage);
    const path = `/v1/schedules/${office.prefix}job`;
    await thread.send("PUT", path, { cron: "@every 1s", input });
    const runId = await until("a run", async () => (await thread.send("GET", path)).lastRunId);
    await thread.send("DELETE", path);
    await checkWaits({ run: new Run(thread, runId), job }, office.serve());
  },

  async "a timeout waits for longer than a lease"(office) {
    const host = office.serve({ leaseMs: shortLeaseMs });
    const { timeoutAt, endedAt } = await withEnoughTime(async (timeoutMs) => {
      const { run, job } = await office.ask([work], { ...limited(office), timeoutMs });
      const ended = await run.ended("failed", "run_timeout");
      return job.held.has("work") && ended;
    });
    assert.ok(endedAt - timeoutAt > shortLeaseMs + 1000, `it has ended after ${endedAt - timeoutAt} ms`);
    await stop(host);
  },

  async "other runs, and runs without a running function, do not wait"(office) {
    const host = office.serve();
    for (const { run, job } of [
      await office.ask([work]),
      await office.ask([defer("refund", office.child([])), pause("work")]),
    ]) {
      await job.message("gate", "work");
      await run.cancel(neverMs);
      await run.ended("cancelled");
    }
    await stop(host);
  },

  async "the end of a drain ends the wait"(office) {
    const { run, job } = await office.ask([parallel([work], [step("listens")])], limited(office));
    const host = office.serve({ leaseMs: shortLeaseMs }); // on a busy machine, the drain can end before the release
    await Promise.all([job.message("gate", "work"), job.message("gate", "listens")]);
    await run.cancel(neverMs);
    await job.message("stopped", "listens");
    await cutOff(host);
    await run.ended("cancelled");
  },
};
