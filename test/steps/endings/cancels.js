// A cancel reaches everything below it, and no call waits for an interrupt that nobody can resolve.
import assert from "node:assert/strict";
import { approval, attemptsOf, stop, withEnoughTime } from "../office.js";
import { problemOf } from "../play.js";
import { call, eager, nap, returns, step, timeout, uncaught } from "../program.js";
import { hourMs } from "../waits/sleeps.js";

/**
 * @import { Office } from "../office.js"
 * @import { Run } from "../play.js"
 * @import { Job } from "../processes.js"
 */

const twoSteps = [step("work"), step("never")];

/**
 * Returns a child that ends with an interrupt.
 * @param {Office} office
 * @param {number} [expiresMs]
 */
function asker(office, expiresMs) {
  const child = office.child([step("question", { asks: true, expiresMs })]);
  child.job.openAll();
  return child;
}

/**
 * Checks that nobody can approve the interrupt of a run.
 * @param {Office} office
 * @param {Run} run
 */
async function checkClosed(office, run) {
  assert.equal(
    (await problemOf(office.askIn(run.thread, [step("pay")], approval("question")))).code,
    "interrupt_not_pending",
  );
  assert.deepEqual(await run.questions(), ["cancelled"]);
}

/**
 * Cancels a run while a descendant is in `twoSteps`.
 * @param {Run} run
 * @param {Job} job of the descendant
 */
async function checkStops(run, job) {
  await job.until("its work", () => job.held.has("work"));
  await run.cancel();
  await Promise.all([job.message("stopped", "work"), run.ended("cancelled")]);
  assert.deepEqual(job.all("began", "never"), []);
}

/** @type {import("../waits/sleeps.js").Scenarios} */
export const cancels = {
  async "a cancel closes the questions of a child and of a grandchild"(office) {
    const host = office.serve();
    for (const deep of [false, true]) {
      const { run } = await office.ask([
        call("child", deep ? office.child([call("grandchild", asker(office))]) : asker(office)),
      ]);
      const asking = await (deep ? await run.child() : run).child();
      await asking.ended("waiting");
      await run.cancel();
      await checkClosed(office, asking);
      await run.ended("cancelled");
    }
    await stop(host);
  },

  async "a cancel stops the run that has the answer of a child, and the question does not open again"(office) {
    const { run } = await office.ask([call("child", asker(office))]);
    const host = office.serve();
    const child = await run.child();
    await child.ended("waiting");
    const answer = await office.askIn(child.thread, twoSteps, approval("question"));
    await checkStops(run, answer.job);
    await answer.run.ended("cancelled");
    await checkClosed(office, child);
    await stop(host);
  },

  async "a cancel reaches a grandchild whose caller has ended"(office) {
    const grandchild = office.child(twoSteps);
    const child = office.child([timeout("first", [call("grandchild", grandchild)], [step("impatience")])]);
    const { run } = await office.ask([call("child", child), nap("night", hourMs)]);
    const host = office.serve();
    await grandchild.job.message("gate", "work");
    child.job.openAll();
    await run.recorded("begin", "night#1");
    await checkStops(run, grandchild.job);
    await stop(host);
  },

  async "a cancel of a retry reaches the child that it has continued"(office) {
    const child = office.child(twoSteps.map(uncaught));
    const { run } = await office.ask([uncaught(call("child", child))]);
    const host = office.serve();
    await child.job.fail("work");
    await run.ended("failed");
    await checkStops(await run.retry(), child.job);
    await stop(host);
  },

  async "a cancel of a retry reaches the children of the failed run, also before the retry has a host"(office) {
    const [working, others] = [office.child(twoSteps), { agent: "children" }];
    const { run, job } = await office.ask([
      eager(
        [call("asking", asker(office), others)],
        [step("start"), call("working", working, others)],
        [uncaught(step("bad"))],
      ),
    ]);
    const [host, childHost] = [office.serve(), office.serve(others)];
    const asking = await run.child();
    await asking.ended("waiting");
    job.openAll("bad");
    await working.job.message("gate", "work");
    await job.fail("bad");
    await run.ended("failed");
    await stop(host);
    await checkStops(await run.retry(), working.job);
    await checkClosed(office, asking);
    await stop(childHost);
  },

  async "a child that waits for a host never gets one after a cancel"(office) {
    const child = office.child(twoSteps);
    const { run } = await office.ask([call("child", child, { agent: "late" })]);
    const hosts = [office.serve()];
    const waiting = await run.child();
    await run.cancel();
    hosts.push(office.serve({ agent: "late" }));
    assert.deepEqual([(await waiting.ended("cancelled")).epoch, child.job.messages], [0, []]);
    await Promise.all(hosts.map(stop));
  },

  async "a call fails with question_expired, and the thread goes on"(office) {
    const { run, job } = await office.ask([call("child", asker(office, 1000))]);
    const next = await office.say(run, "Hello?");
    const host = office.serve();
    await Promise.all([run.ended("completed"), next.run.ended("completed")]);
    const [{ code, runId }, child] = [await job.message("got", "child"), await run.child()];
    assert.deepEqual([code, runId, await child.questions()], ["question_expired", child.id, ["expired"]]);
    await stop(host);
  },

  async "a question that was answered in time does not fail the call when it expires"(office) {
    const host = office.serve();
    const { run, job, answer } = await withEnoughTime(async (ms) => {
      const asked = await office.ask([call("child", asker(office, ms))]);
      const child = await asked.run.child();
      await child.ended("waiting");
      const answer = await office
        .askIn(child.thread, [nap("beyond the expiry", ms), step("pay"), returns("paid")], approval("question"))
        .catch(() => undefined);
      return answer && { ...asked, answer };
    });
    answer.job.openAll();
    await run.ended("completed");
    assert.deepEqual([(await job.message("got", "child")).value, attemptsOf(answer.job)], ["paid", ["pay 1"]]);
    await stop(host);
  },
};
