// What a retry does with the steps beside a failure. ../outages.js has random programs of this kind.
import assert from "node:assert/strict";
import { attemptsOf, stop } from "../office.js";
import { problemOf } from "../play.js";
import {
  call,
  compensate,
  group,
  ignore,
  nap,
  parallel,
  race,
  returns,
  step,
  storedRace,
  timeout,
  uncaught,
} from "../program.js";

/**
 * @import { Office } from "../office.js"
 * @import { Job } from "../processes.js"
 * @import { Instruction } from "../program.js"
 */

/** @param {string} label */
const must = (label) => uncaught(step(label));
const polling = [uncaught(nap("pause", 1)), must("poll")];
const payments = parallel([must("rent")], [must("fee")], [must("tax")], polling);

/**
 * Fails steps one after the other, when another one has returned.
 * @param {Job} job
 * @param {string} returned
 * @param {string[]} failing
 */
async function failAfter(job, returned, ...failing) {
  await job.message("got", returned);
  for (const label of failing) {
    await job.fail(label);
    await job.message("got", label);
  }
}

/**
 * Lets three payments fail after the poll.
 * @param {Office} office
 * @param {boolean} inChild
 */
async function failPayments(office, inChild) {
  const child = office.child([payments, returns("paid")]);
  const asked = await office.ask([inChild ? uncaught(call("child", child)) : payments]);
  const { job } = inChild ? child : asked;
  await failAfter(job.openAll("rent", "fee", "tax"), "poll", "rent", "fee", "tax");
  await asked.run.ended("failed");
  return { run: asked.run, job: job.openAll() };
}

/**
 * @param {boolean} inChild
 * @returns {(office: Office) => Promise<void>}
 */
const keptAreNamed = (inChild) => async (office) => {
  const host = office.serve();
  const { run, job } = await failPayments(office, inChild);
  const retry = await run.retry();
  assert.deepEqual(
    retry.keptFailures.toSorted(),
    ["fee#1", "tax#1"].map((name) => (inChild ? `child#1/${name}` : name)),
  );
  await retry.ended("failed", "agent_failed");
  assert.equal((await problemOf(run.retry({ retryKept: true }))).reason, "thread_moved_on");
  const last = await retry.retry({ retryKept: true });
  await last.ended("completed");
  await stop(host);
  assert.deepEqual(
    [last.keptFailures, attemptsOf(job).sort()],
    [[], ["fee 1", "fee 2", "poll 1", "rent 1", "rent 2", "tax 1", "tax 2"]],
  );
};

/**
 * The race comes after the failure, so a retry need not call its steps.
 * @param {typeof race} kind
 * @param {Instruction} winner
 * @returns {(office: Office) => Promise<void>}
 */
const raceKeepsItsWinner = (kind, winner) => async (office) => {
  if (office.host === "Go") return; // it cannot replay a race of functions
  const host = office.serve();
  const contest = kind("race", [must("slow"), must("after slow")], [winner, must("fallback")]);
  const { run, job } = await office.ask([parallel([must("pay")], [must("search"), contest])]);
  await job.openAll("pay", "search", "slow", "quick").fail("pay");
  await job.message("got", "pay");
  await job.pass("search");
  await job.message("gate", "slow");
  if (winner.op === "step") await job.pass("quick");
  await job.message("got", "fallback");
  job.openAll();
  await run.ended("failed");
  await (await run.retry({ force: true })).ended("completed");
  await stop(host);
  assert.deepEqual(
    job.all("chose").map(({ branch }) => branch),
    [1, 1],
  );
  assert.deepEqual(
    attemptsOf(job)
      .filter((it) => /slow|fallback/.test(it))
      .sort(),
    ["fallback 1", "slow 1"],
  );
};

/** @type {import("../waits/sleeps.js").Scenarios} */
export const parallelFailures = {
  async "a group is cancelled while a branch polls"(office) {
    const child = office.child([must("pack"), returns("packed")]);
    const { run, job } = await office.ask([
      group([must("pay")], [must("upload")], [uncaught(call("child", child))], polling),
    ]);
    const host = office.serve();
    await failAfter(job.openAll("pay", "upload"), "poll", "pay");
    if (office.host === "JavaScript") job.openAll(); // it cannot cancel
    await run.ended("failed");
    job.openAll();
    child.job.openAll();
    const retry = await run.retry();
    await retry.ended("completed");
    await stop(host);
    assert.deepEqual([retry.keptFailures, job.all("began", "poll").length, attemptsOf(child.job)], [[], 1, ["pack 1"]]);
  },

  "a retry names the failures that it keeps, and the next one tries them all": keptAreNamed(false),
  "the same in a child": keptAreNamed(true),

  async "the first retry can try all failures"(office) {
    const host = office.serve();
    const { run } = await failPayments(office, false);
    await (await run.retry({ retryKept: true })).ended("completed");
    await stop(host);
  },

  async "a retry names a failed child that it does not continue"(office) {
    const child = office.child([must("pack"), returns("packed")]);
    const { run, job } = await office.ask([
      { ...parallel([must("pay")], [uncaught(call("child", child))], polling), eager: true },
    ]);
    const host = office.serve();
    await failAfter(job.openAll("pay"), "poll", "pay");
    await run.ended("failed");
    await child.job.fail("pack");
    await (await run.child()).ended("failed");
    job.openAll();
    child.job.openAll();
    const retry = await run.retry();
    assert.deepEqual(retry.keptFailures, ["child#1"]);
    await retry.ended("failed");
    await (await retry.retry({ retryKept: true })).ended("completed");
    await stop(host);
  },

  async "a retry names a second child that needs force"(office) {
    const child = office.child([compensate([must("ship")], [step("refund")]), returns("shipped")]);
    const { run, job } = await office.ask([parallel([must("pay")], [uncaught(call("child", child))])]);
    const host = office.serve();
    await job.fail("pay");
    await job.message("got", "pay");
    await child.job.openAll("ship").fail("ship");
    await run.ended("failed");
    job.openAll();
    child.job.openAll();
    const retry = await run.retry({ retryKept: true });
    assert.deepEqual(retry.keptFailures, ["child#1"]);
    await retry.ended("failed");
    await (await retry.retry({ force: true })).ended("completed");
    await stop(host);
  },

  async "the loser of run.race does not run again, also with retryKept"(office) {
    if (office.host !== "Python") return;
    const { run, job } = await office.ask([storedRace("race", [must("slow")], [must("quick"), must("next")])]);
    const host = office.serve();
    await job.message("gate", "slow");
    await failAfter(job.openAll("slow", "next"), "quick", "slow", "next");
    await run.ended("failed");
    job.openAll();
    await (await run.retry({ retryKept: true })).ended("completed");
    await stop(host);
    assert.deepEqual(attemptsOf(job).sort(), ["next 1", "next 2", "quick 1", "slow 1"]);
  },

  async "a loser that began before the failure is cancelled again before it starts"(office) {
    if (office.host !== "Python") return; // only Python cancels a function
    const contest = timeout("race", [must("slow")], [ignore(must("search"), must("fallback")), must("thank")]);
    const { run, job } = await office.ask([parallel([must("pay")], [contest])]);
    const host = office.serve();
    await job.openAll("pay", "search", "slow").message("gate", "slow");
    await job.fail("pay");
    await job.message("got", "pay");
    await job.pass("search");
    await run.ended("failed");
    job.openAll();
    await (await run.retry({ force: true })).ended("completed");
    await stop(host);
    assert.deepEqual(attemptsOf(job).sort(), ["fallback 1", "pay 1", "pay 2", "search 1", "slow 1", "thank 1"]);
  },

  "a race after the failure keeps its winner": raceKeepsItsWinner(race, must("quick")),
  "the same if it cancels the loser": raceKeepsItsWinner(timeout, must("quick")),
  "the same if the winner is a deadline": raceKeepsItsWinner(timeout, nap("deadline", 1500)),
};
