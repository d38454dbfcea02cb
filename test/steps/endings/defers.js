// run.defer: a child that waits for the end of its caller.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { approval, attemptsOf, cutOff, stop, withEnoughTime } from "../office.js";
import { problemOf } from "../play.js";
import { call, defer, inbox, model, nap, quick, step, tool, uncaught } from "../program.js";
import { hourMs } from "../waits/sleeps.js";

/**
 * @import { Asked, Office } from "../office.js"
 * @import { Job } from "../processes.js"
 */

const statuses = ["completed", "failed", "cancelled", "lost", "waiting"];
const work = uncaught(step("work"));

/** @param {Job} job of a deferred child */
const statusesSeenBy = (job) => job.all("called").map(({ callerStatus }) => callerStatus);

/**
 * Checks which of three deferred children run after a status.
 * @param {string} status
 * @param {(asked: Asked, host: Job) => unknown} end is called at the gate of the last step
 * @returns {(office: Office) => Promise<void>}
 */
const endsAs = (status, end) => async (office) => {
  const [always, chosen, other] = [office.child([]), office.child([]), office.child([])];
  const { run, job } = await office.ask([
    defer("always", always, { agent: "cleanup" }),
    defer("chosen", chosen, { agent: "cleanup", on: [status] }),
    defer("other", other, { agent: "cleanup", on: statuses.filter((it) => it !== status) }),
    { ...work, asks: status === "waiting" },
  ]);
  const hosts = [office.serve({ concurrency: 1 }), office.serve({ agent: "cleanup" })];
  await job.message("gate", "work");
  const children = await run.children();
  for (const child of children)
    assert.deepEqual(await child.read().then(({ wait, epoch }) => [wait.for, epoch]), ["caller", 0]);
  await end({ run, job }, hosts[0]);
  await run.ended(status);
  const ends = await Promise.all(children.map((child) => child.end()));
  await Promise.all(hosts.map(cutOff));
  assert.deepEqual(ends.map((end) => (end.skipped ? "skipped" : end.status)).sort(), [
    "completed",
    "completed",
    "skipped",
  ]);
  assert.deepEqual(
    [always, chosen, other].map(({ job }) => statusesSeenBy(job)),
    [[status], [status], []],
  );
};

/**
 * Returns a run that has failed. Only a host with the name "cleanup" takes its child.
 * @param {Office} office
 * @param {string[]} [on]
 */
async function failWithCleanup(office, on) {
  const cleanup = office.child([quick("remove")]);
  const { run, job } = await office.ask([defer("cleanup", cleanup, { agent: "cleanup", on }), step("create"), work]);
  await job.openAll("work").fail("work");
  await run.ended("failed");
  return { run, job, cleanup: cleanup.job };
}

/** @type {import("../waits/sleeps.js").Scenarios} */
export const defers = {
  "`on` chooses the children that run after a completed run": endsAs("completed", ({ job }) => job.openAll()),
  "the same after a failure": endsAs("failed", ({ job }) => job.fail("work")),
  "the same after a cancel, which does not reach them": endsAs("cancelled", ({ run }) => run.cancel()),
  "the same after a question": endsAs("waiting", ({ job }) => job.openAll()),
  "the same after a lost run": endsAs("lost", ({ run }) => run.free(1, 0)),

  async "a cancel in a sleep is done at once, and needs no host of the caller"(office) {
    const refund = office.child([quick("refund")]);
    const { run, job } = await office.ask([
      model("plan", "t"),
      tool("t", { inner: [defer("refund", refund, { agent: "refunds", on: ["cancelled"] })] }),
      nap("night", hourMs),
    ]);
    job.openAll();
    const host = office.serve();
    await run.asleep("time");
    await stop(host);
    await run.cancel(600_000);
    assert.equal((await run.read()).status, "cancelled");
    const refunds = office.serve({ agent: "refunds" });
    await (await run.child()).ended("completed");
    await stop(refunds);
    assert.deepEqual([statusesSeenBy(refund.job), job.all("called").length], [["cancelled"], 1]);
  },

  async "the child runs after a timeout, and after the cancel of its caller's caller"(office) {
    const host = office.serve();
    const refund = office.child([]);
    const child = office.child([defer("refund", refund), work]);
    const { run } = await office.ask([call("child", child)]);
    await child.job.message("gate", "work");
    await run.cancel();
    assert.equal((await (await (await run.child()).child()).ended("completed")).callerStatus, "cancelled");

    const cleanup = await withEnoughTime(async (timeoutMs) => {
      const { run } = await office.ask([defer("cleanup", office.child([])), work], { timeoutMs });
      await run.ended("failed", "run_timeout");
      return (await run.children())[0];
    });
    assert.equal((await cleanup.ended("completed")).callerStatus, "failed");
    await stop(host);
  },

  async "later hosts create no second child, and the child has its agent and its limit"(office) {
    const options = { agent: "cleanup", limit: { key: office.prefix, max: 2 } };
    const { run, job } = await office.ask([
      step("outer", { inner: [defer("inner", office.child([]), options)] }),
      defer("top", office.child([]), options),
      inbox("wake", hourMs),
    ]);
    const first = office.serve();
    await job.message("gate", "outer");
    await cutOff(first);
    job.openAll();
    const next = office.serve();
    await run.asleep("message");
    await office.say(run, "wake up");
    await run.ended("completed");
    const children = await Promise.all((await run.children()).map((child) => child.read()));
    assert.deepEqual(
      children.map(({ agent, limit }) => ({ agent, limit })),
      [options, options],
    );
    await stop(next);
  },

  async "the child waits for a host without a window, and does not block the thread"(office) {
    const host = office.serve();
    const run = await withEnoughTime(async (ms) => {
      const { run } = await office.ask([defer("cleanup", office.child([]), { agent: "late" })], { takeoverMs: ms / 2 });
      if ((await run.end()).status === "lost") return undefined;
      await Promise.all([sleep(ms), (await office.say(run, "next")).run.ended("completed")]);
      return run;
    });
    const late = office.serve({ agent: "late" });
    await (await run.child()).ended("completed");
    await Promise.all([host, late].map(stop));
  },

  async "a retry needs force after the cleanup has started, and then cleans up again"(office) {
    const hosts = [office.serve(), office.serve({ agent: "cleanup" })];
    const { run, job, cleanup } = await failWithCleanup(office);
    await (await run.child()).ended("completed");
    const { code, reason } = await problemOf(run.retry());
    assert.deepEqual([code, reason], ["not_retryable", "cleaned_up"]);
    job.openAll();
    const retry = await run.retry({ force: true });
    await (await retry.child()).ended("completed");
    assert.deepEqual(
      [attemptsOf(job), statusesSeenBy(cleanup)],
      [
        ["create 1", "work 1", "work 2"],
        ["failed", "completed"],
      ],
    );
    await Promise.all(hosts.map(stop));
  },

  async "a cleanup that has not started waits for the end of the retry"(office) {
    const host = office.serve();
    const { run, job, cleanup } = await failWithCleanup(office);
    const retry = await run.retry();
    const cleaner = office.serve({ agent: "cleanup" });
    await (await office.ask([], { agent: "cleanup" })).run.ended("completed"); // a host gets older runs first
    assert.deepEqual(cleanup.messages, []);
    job.openAll();
    await (await retry.child()).ended("completed");
    await Promise.all([host, cleaner].map(stop));
    assert.deepEqual(statusesSeenBy(cleanup), ["completed"]);
  },

  async "a child that a failure has skipped needs no force, and runs after a cancel of the retry"(office) {
    const hosts = [office.serve(), office.serve({ agent: "cleanup" })];
    const { run, cleanup } = await failWithCleanup(office, ["cancelled"]);
    const retry = await run.retry();
    await retry.cancel();
    await (await retry.child()).ended("completed");
    await Promise.all(hosts.map(stop));
    assert.deepEqual(statusesSeenBy(cleanup), ["cancelled"]);
  },

  async "a question does not open again after a cleanup"(office) {
    const host = office.serve();
    const { run, job } = await office.ask([step("question", { asks: true })]);
    job.openAll();
    await run.ended("waiting");
    const answer = await office.askIn(run.thread, [defer("cleanup", office.child([])), work], approval("question"));
    await answer.job.fail("work");
    await (await answer.run.child()).ended("completed");
    assert.notDeepEqual(await run.questions(), ["pending"]);
    assert.equal((await problemOf(office.askIn(run.thread, [], approval("question")))).code, "interrupt_not_pending");
    await stop(host);
  },
};
