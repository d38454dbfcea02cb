// `runlog cancel` names the interrupts that it leaves open, and closes them with --questions.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { provideBinary } from "../../../js/tests/stage.js";
import { approval, stop } from "../office.js";
import { problemOf } from "../play.js";
import { call, step, uncaught } from "../program.js";

/**
 * @import { Office } from "../office.js"
 * @import { Run } from "../play.js"
 */

const asks = [step("question", { asks: true })];

/**
 * Runs the command for the thread of a run, and returns its summary.
 * @param {Run} run
 * @param {string[]} flags
 */
async function cancel({ thread }, ...flags) {
  const { stderr } = await promisify(execFile)(provideBinary(), [
    "cancel",
    "--server",
    thread.stage.urls[0],
    "--thread",
    thread.id,
    ...flags,
  ]);
  return stderr;
}

/** @param {Office} office */
async function asker(office) {
  const { run, job } = await office.ask(asks);
  job.openAll();
  await run.ended("waiting");
  return run;
}

/**
 * @param {Office} office
 * @param {Run} run
 */
const approve = (office, run) => office.askIn(run.thread, [step("pay")], approval("question"));

/**
 * @param {Office} office
 * @param {Run} run
 */
const checkClosed = async (office, run) =>
  assert.equal((await problemOf(approve(office, run))).code, "interrupt_not_pending");

/** @type {import("../waits/sleeps.js").Scenarios} */
export const questions = {
  async "after a cancel with --questions, no approval pays"(office) {
    const host = office.serve();
    const [run, other] = [await asker(office), await asker(office)];
    await cancel(run, "--questions", "--dry-run");
    assert.match(await cancel(run), /^0 runs.*\n1 interrupt stays open/);
    assert.equal(await cancel(run, "--questions"), "1 run: 1 cancelled, 0 had ended, 0 refused.\n");
    await checkClosed(office, run);
    assert.deepEqual([await run.questions(), await other.questions()], [["cancelled"], ["pending"]]);
    await stop(host);
  },

  async "the cancel of an answer opens its question again, except with --questions"(office) {
    const host = office.serve();
    const run = await asker(office);
    for (const flags of [[], ["--questions"]]) {
      const answer = await approve(office, run);
      await answer.job.message("gate");
      assert.equal((await cancel(run, ...flags)).includes("1 interrupt stays open"), flags.length === 0);
      await answer.run.ended("cancelled");
    }
    await checkClosed(office, run);
    await stop(host);
  },

  async "a call fails if the question of its child is cancelled"(office) {
    const host = office.serve();
    const called = office.child(asks);
    called.job.openAll();
    const { run } = await office.ask([uncaught(call("child", called))]);
    const child = await run.child();
    await child.ended("waiting");
    await cancel(child, "--questions");
    await run.ended("failed");
    await checkClosed(office, child);
    await stop(host);
  },
};
