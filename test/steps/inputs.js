// The input with which some work began stays with it through interrupts and retries.
import assert from "node:assert/strict";
import { approval, cutOff, stop } from "./office.js";
import { call, inputs, step, uncaught } from "./program.js";

/** @import { Asked, Office } from "./office.js" */

const agent = "refunds";
const question = step("ok", { asks: true });
const members = { order: 7, euros: 30 };

/**
 * Returns what each host of a run has got, without the program.
 * @param {Asked} asked
 */
const seenBy = ({ job }) =>
  job
    .all("got", "inputs")
    .map(({ value }) =>
      /** @type {any[]} */ (value).map((it) => it && [it.order, it.euros, it.messages?.length ?? 0, "resume" in it]),
    );

const first = [7, 30, 1, false];

/**
 * Lets a run come to its interrupt.
 * @param {Promise<Asked>} asking
 */
async function asks(asking) {
  const asked = await asking;
  asked.job.openAll();
  await asked.run.ended("waiting");
  return asked;
}

/**
 * Approves the interrupt of a run. The input has no field `messages`.
 * @param {Office} office
 * @param {Pick<Asked, "run">} asked
 * @param {import("./program.js").Program} program
 * @param {object} [own]
 */
function answer(office, { run }, program, own) {
  const resume = approval("ok").resume.map((decision) => ({ ...decision, metadata: { "runlog.askedBy": run.id } }));
  return office.askIn(run.thread, program, { resume, members: { messages: undefined, ...own } });
}

/** @type {import("./waits/sleeps.js").Scenarios} */
export const firstInputs = {
  async "it outlasts questions with one id, retries and a takeover, and completes the input of a declared agent"(
    office,
  ) {
    let host = office.serve({ agent, declared: true });
    const begun = await office.ask([inputs, uncaught(step("check")), question], { agent, members });
    await begun.job.fail("check");
    await begun.run.ended("failed");
    const retried = await asks(begun.run.retry().then((run) => ({ run, job: begun.job })));
    const second = await asks(answer(office, retried, [inputs, question], { euros: 3000, Resume: [] }));
    const third = await answer(office, second, [inputs, uncaught(step("pay"))], { order: null });
    await third.job.fail("pay");
    await third.run.ended("failed");
    const retry = await third.run.retry();
    await third.job.until("the retry", () => third.job.held.has("pay"));
    await cutOff(host);
    await retry.free((await retry.read()).epoch); // on a busy machine, the drain can end before the release
    host = office.serve({ agent, declared: true });
    third.job.openAll();
    await retry.ended("completed");
    await stop(host);
    assert.deepEqual(seenBy(begun), Array(2).fill([first, first]));
    assert.deepEqual(seenBy(second), [[[7, 3000, 0, true], first]]);
    assert.deepEqual(seenBy(third), Array(3).fill([[null, 30, 0, true], first]));
  },

  async "the input of another agent stays the answer, and a new message begins new work"(office) {
    const host = office.serve();
    const answered = await answer(office, await asks(office.ask([question], { members })), [inputs]);
    const next = await office.say(answered.run, "next", { members: { order: 8, euros: 1 } }, [inputs]);
    await next.run.ended("completed");
    await stop(host);
    assert.deepEqual(seenBy(answered), [[[undefined, undefined, 0, true], first]]);
    assert.deepEqual(seenBy(next), [Array(2).fill([8, 1, 1, false])]);
  },

  async "that of a child is the input of its call"(office) {
    const host = office.serve();
    const { job, input } = office.child([question]);
    const { run } = await office.ask([call("child", { input: { ...input, order: 8, euros: 1 } })], { members });
    const answered = await answer(office, await asks(run.child().then((run) => ({ run, job }))), [inputs]);
    await run.ended("completed");
    await stop(host);
    assert.deepEqual(seenBy(answered)[0][1], [8, 1, 0, false]);
  },

  async "if its run is deleted, no answer takes its place"(office) {
    const host = office.serve({ agent, declared: true });
    const begun = await asks(office.ask([question], { agent, members }));
    const second = await asks(answer(office, begun, [question], { euros: 3000 }));
    await begun.run.thread.send("DELETE", begun.run.path);
    const third = await answer(office, second, [inputs], members);
    await third.run.ended("completed");
    await stop(host);
    assert.deepEqual(seenBy(third), [[[7, 30, 0, true], null]]);
  },
};
