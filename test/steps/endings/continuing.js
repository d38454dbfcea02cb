// A retry is never accepted only to fail with a stored error. ../retrying.js has the retries of sequential programs.
import assert from "node:assert/strict";
import { until } from "../../../js/tests/stage.js";
import { approval, attemptsOf, stop, withEnoughTime } from "../office.js";
import { problemOf } from "../play.js";
import {
  call,
  compensate,
  eager,
  fail,
  group,
  model,
  nap,
  parallel,
  returns,
  step,
  timeout,
  tool,
  uncaught,
} from "../program.js";

/**
 * @import { Office } from "../office.js"
 * @import { Run } from "../play.js"
 * @import { Program } from "../program.js"
 */

const hotel = uncaught(step("hotel"));
const flights = [step("search"), step("flight")];
const order = [step("pay"), uncaught(step("ship"))];

/**
 * Lets the hotel fail while the search runs. The other steps go on afterwards.
 * @param {Office} office
 * @param {Program} program
 */
async function failHotel(office, program) {
  const { run, job } = await office.ask(program);
  await job.openAll("hotel", "search").message("gate", "search");
  await job.fail("hotel");
  await job.message("got", "hotel");
  job.openAll();
  await run.ended("failed");
  return { run, job };
}

/**
 * @param {Program} program
 * @returns {(office: Office) => Promise<void>}
 */
const hotelRunsAgain = (program) => async (office) => {
  const host = office.serve();
  const { run, job } = await failHotel(office, program);
  const finished = job
    .all("got")
    .filter(({ value }) => value)
    .map(({ label }) => label);
  await (await run.retry()).ended("completed");
  await stop(host);
  assert.deepEqual([job.all("began", "hotel").length, job.all("got", "hotel").at(-1)?.value], [2, "hotel 2"]);
  assert.ok(job.all("got", "flight").at(-1)?.value);
  for (const label of finished) assert.equal(job.all("began", label).length, 1, label);
};

/**
 * Plays an order until its run has failed.
 * @param {Office} office
 * @param {Program} program
 * @param {string[]} failing
 */
async function failShipping(office, program, ...failing) {
  const { run, job } = await office.ask(program);
  job.decide((label) => (["ship", ...failing].includes(label) ? "fail" : "pass"));
  await run.ended("failed");
  return { run, job };
}

/**
 * @param {Run} run
 * @param {string} name of the step that the refusal must name
 */
async function checkLaterStep(run, name) {
  const problem = await problemOf(run.retry());
  assert.deepEqual(
    [problem.status, problem.code, problem.reason, problem.step],
    [409, "not_retryable", "later_step", name],
  );
}

/**
 * @param {Program} program
 * @param {string} name
 * @param {string[]} failing
 * @returns {(office: Office) => Promise<void>}
 */
const needsForce =
  (program, name, ...failing) =>
  async (office) => {
    const host = office.serve();
    const { run, job } = await failShipping(office, program, ...failing);
    await checkLaterStep(run, name);
    job.openAll();
    await (await run.retry({ force: true })).ended("completed");
    assert.deepEqual(
      attemptsOf(job).filter((it) => !it.startsWith("outer")),
      ["pay 1", "ship 1", "refund 1", "ship 2"],
    );
    await stop(host);
  };

/** @type {import("../waits/sleeps.js").Scenarios} */
export const continuing = {
  "the failed step runs again, although another branch has gone on after the agent has thrown": hotelRunsAgain([
    eager([hotel], flights),
  ]),
  "the same inside a step": hotelRunsAgain([uncaught(step("outer", { inner: [eager([hotel], flights)] }))]),
  "the same if the other branch is inside a step": hotelRunsAgain([
    eager([hotel], [step("outer", { inner: flights })]),
  ]),
  "the same if the failure cancels the other branch": hotelRunsAgain([group([hotel], flights.map(uncaught))]),
  "the same if the agent waits for a step that began before the failure": hotelRunsAgain([
    parallel([hotel], [step("search")]),
    step("flight"),
  ]),

  "a refund after the failure needs force, and the agent need not call it again": needsForce(
    [compensate(order, [step("refund")])],
    "refund#1",
  ),
  "the same if the agent wraps the error": needsForce(
    [{ ...compensate(order, [step("refund")]), wraps: true }],
    "refund#1",
  ),
  "the same if the agent throws an error of its own": needsForce(
    [compensate(order, [step("refund"), fail])],
    "refund#1",
  ),
  "the same if the refund has failed": needsForce([compensate(order, [step("refund")])], "refund#1", "refund"),
  "the same if both are inside a step": needsForce(
    [uncaught(step("outer", { inner: [compensate(order, [step("refund")])] }))],
    "outer#1/refund#1",
  ),
  "the same if only the failure is inside a step": needsForce(
    [compensate([uncaught(step("outer", { inner: order }))], [step("refund")])],
    "refund#1",
  ),

  async "a branch that begins a step after the failure, and before the agent throws, needs force"(office) {
    const host = office.serve();
    const { run, job } = await failHotel(office, [parallel([hotel], flights)]);
    await checkLaterStep(run, "flight#1");
    await (await run.retry({ force: true })).ended("completed");
    assert.deepEqual(attemptsOf(job).sort(), ["flight 1", "hotel 1", "hotel 2", "search 1"]);
    await stop(host);
  },

  async "a refund keeps its result if a forced retry fails again"(office) {
    const host = office.serve();
    const { run, job } = await failShipping(office, [compensate(order, [step("refund")]), step("thank")]);
    const second = await run.retry({ force: true });
    await second.ended("failed", "agent_failed");
    job.openAll();
    await (await second.retry({ force: true })).ended("completed");
    assert.deepEqual(
      [attemptsOf(job), job.all("got", "refund").map(({ value }) => value)],
      [
        ["pay 1", "ship 1", "refund 1", "ship 2", "ship 3", "thank 1"],
        ["refund 1", "refund 1"],
      ],
    );
    await stop(host);
  },

  async "a refund in a child needs force for the retry of its caller"(office) {
    const child = office.child([compensate(order, [step("refund")]), returns("shipped")]);
    child.job.decide((label) => (label === "ship" ? "fail" : "pass"));
    const { run, job } = await office.ask([uncaught(call("child", child))]);
    const host = office.serve();
    await run.ended("failed");
    assert.equal((await problemOf(run.retry())).code, "not_retryable");
    child.job.openAll();
    await (await run.retry({ force: true })).ended("completed");
    await stop(host);
    assert.deepEqual(
      [attemptsOf(child.job), job.all("got").at(-1)?.value],
      [["pay 1", "ship 1", "refund 1", "ship 2"], "shipped"],
    );
  },

  async "a retry is refused if it would find the same cancelled child"(office) {
    const { run } = await office.ask([uncaught(call("child", office.child([]), { agent: "nobody" }))]);
    const host = office.serve();
    await (await run.child()).cancel();
    await run.ended("failed");
    assert.equal((await problemOf(run.retry())).code, "not_retryable");
    await stop(host);
  },

  async "a retry after question_expired lets the child ask again, with its whole time"(office) {
    const host = office.serve();
    await withEnoughTime(async (expiresMs) => {
      const asking = office.child([step("question", { asks: true, expiresMs })]);
      asking.job.openAll();
      const { run, job } = await office.ask([uncaught(call("child", asking))]);
      await run.ended("failed");
      const child = await run.child();
      const retried = Date.now();
      const retry = await run.retry();
      await until(
        "a second question",
        async () => (await child.questions()).includes("pending") || (await retry.read()).ended,
      );
      if (!(await office.askIn(child.thread, [returns("approved")], approval("question")).catch(() => false))) {
        assert.ok((await retry.end()).endedAt >= retried + expiresMs / 2, "the question has expired at once");
        return false;
      }
      await retry.ended("completed");
      return job.until("the result", () => job.all("got").some(({ value }) => value === "approved"));
    });
    await stop(host);
  },

  async "a queued message that no host has seen does not prevent a retry"(office) {
    const { run, job } = await office.ask([uncaught(model("answer"))]);
    const first = office.serve();
    await job.message("gate", "answer");
    const queued = await office.say(run, "queued");
    first.drain(120_000);
    await first.message("draining");
    await job.fail("answer");
    await Promise.all([run.ended("failed"), first.message("done")]);
    const retry = await run.retry();
    job.openAll();
    const next = office.serve();
    await Promise.all([retry.ended("completed"), queued.run.ended("completed")]);
    assert.deepEqual(
      (await queued.run.messages("branch")).map(({ content }) => content),
      ["Hello", "answer 2.", "queued"],
    );
    await stop(next);
  },

  async "a retry after the deadline of a race starts that time again"(office) {
    const host = office.serve();
    await withEnoughTime(async (ms) => {
      const child = office.child([uncaught(step("book"))]);
      const { run, job } = await office.ask([
        timeout("first", [uncaught(call("child", child))], [nap("deadline", ms)]),
      ]);
      child.job.decide(() => "fail");
      if ((await run.end()).status !== "failed") return false;
      child.job.decide(() => "hold");
      const retried = Date.now();
      await (await run.retry()).ended("completed");
      assert.ok((await job.message("got", "deadline")).at >= retried + ms);
      child.job.openAll();
      return true;
    });
    await stop(host);
  },

  async "a retry gets the result of a child whose question was answered again"(office) {
    const asking = office.child([step("question", { asks: true, calls: ["pay"] })]);
    asking.job.openAll();
    const { run, job } = await office.ask([uncaught(call("child", asking))]);
    const host = office.serve();
    const child = await run.child();
    await child.ended("waiting");
    const answer = () => office.askIn(child.thread, [uncaught(tool("pay")), returns("paid")], approval("question"));
    await (await answer()).job.fail("pay");
    await run.ended("failed");
    const second = await answer();
    second.job.openAll();
    await second.run.ended("completed");
    await (await run.retry()).ended("completed");
    await stop(host);
    assert.deepEqual([job.all("got").at(-1)?.value, attemptsOf(second.job)], ["paid", ["pay 2"]]);
  },
};
