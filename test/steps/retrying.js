// The retry of a run that has failed or is lost.
import assert from "node:assert/strict";
import { attemptsOf, stop } from "./office.js";
import { keyOf, play } from "./play.js";
import { call, fail, history, model, nap, parallel, pause, returns, step, tool, uncaught } from "./program.js";
import { textOf } from "./promises.js";

/**
 * @import { Host } from "./hosts.js"
 * @import { Run } from "./play.js"
 * @import { Program } from "./program.js"
 *
 * @typedef {object} Try one run of a chain. The last one completes, and the others fail or are lost
 * @property {Program} [program] the default is that of the run before
 * @property {{ from: string, force?: boolean }} [retry] how this run is created. With force, it is refused without
 * @property {string[]} [held] steps that must all be at their gates before one of them ends
 * @property {string[]} [fails] the steps that throw, in this order. A label can be repeated
 * @property {string[]} [passes] the steps of `held` that return after those
 * @property {string} [lostAt] the gate at which its host is killed. No other host comes
 * @property {string} [killedAt] the gate at which a host is killed before another one goes on
 * @property {string[]} ran the label and the attempt of each function that is called, in any order
 * @property {Record<string, string>} [got] what steps give to the agent
 *
 * @typedef {object} Chain
 * @property {Try[]} tries
 * @property {string[]} [conversation] at the end, after the user message
 */

const answer = uncaught(model("answer"));
const shop = [history, model("plan", "pay"), tool("pay"), answer];
const shopped = ["plan 1", "pay 1", "answer 1"];
const patient = { attempts: 3, delayMs: 1 };

/** @type {Record<string, Chain>} */
export const chains = {
  "finished steps do not run again, and the failed one does": {
    tries: [
      { program: shop, fails: ["answer"], ran: shopped },
      { ran: ["answer 2"], got: { plan: "plan 1", pay: "pay 1", answer: "answer 2" } },
    ],
    conversation: ["plan 1.", "pay 1", "answer 2."],
  },
  "a run that is lost in the middle of a text": {
    tries: [{ program: shop, lostAt: "answer", ran: shopped }, { ran: ["answer 2"] }],
    conversation: ["plan 1.", "pay 1", "answer 2."],
  },
  "a run that is lost in a tool": {
    tries: [{ program: shop, lostAt: "pay", ran: ["plan 1", "pay 1"] }, { ran: ["pay 2", "answer 1"] }],
    conversation: ["plan 1.", "pay 2", "answer 1."],
  },
  "the result of a tool replaces its failure": {
    tries: [
      { program: [model("plan", "pay"), uncaught(tool("pay")), answer], fails: ["pay"], ran: ["plan 1", "pay 1"] },
      { ran: ["pay 2", "answer 1"] },
    ],
    conversation: ["plan 1.", "pay 2", "answer 1."],
  },
  "a retry of a retry, and a takeover in it": {
    tries: [
      { program: [...shop, uncaught(step("log"))], lostAt: "pay", ran: ["plan 1", "pay 1"] },
      { fails: ["answer"], ran: ["pay 2", "answer 1"] },
      { killedAt: "log", ran: ["answer 2", "log 1", "log 2"], got: { pay: "pay 2", answer: "answer 2" } },
    ],
    conversation: ["plan 1.", "pay 2", "answer 2."],
  },
  "a retry from a step of an earlier run, and a takeover in it": {
    tries: [
      { program: [step("a"), ...shop], fails: ["answer"], ran: ["a 1", ...shopped] },
      { fails: ["answer"], ran: ["answer 2"] },
      {
        retry: { from: "model#1", force: true },
        killedAt: "answer",
        ran: ["plan 2", "pay 2", "answer 3", "answer 4"],
        got: { a: "a 1", pay: "pay 2" },
      },
    ],
    conversation: ["plan 2.", "pay 2", "answer 4."],
  },
  "a retry from a step repeats no step with repeat: false, and can leave out others": {
    tries: [
      {
        program: [model("plan"), step("mail", { once: true }), step("left"), answer],
        fails: ["mail", "left", "answer"],
        ran: ["plan 1", "mail 1", "left 1", "answer 1"],
      },
      {
        retry: { from: "model#1", force: true },
        program: [model("plan"), step("mail", { once: true }), answer],
        ran: ["plan 2", "answer 2"],
        got: { mail: "interrupted" },
      },
    ],
    conversation: ["plan 2.", "answer 2."],
  },
  "the option retry gets all its attempts again": {
    tries: [
      {
        program: [step("a"), { ...answer, retry: patient }],
        fails: ["answer", "answer", "answer"],
        ran: ["a 1", "answer 1", "answer 2", "answer 3"],
      },
      { fails: ["answer", "answer"], ran: ["answer 4", "answer 5", "answer 6"] },
    ],
    conversation: ["answer 6."],
  },
  "repeat: false holds for a tool that was cut off": {
    tries: [
      {
        program: [model("plan", "mail"), tool("mail", { once: true }), answer],
        lostAt: "mail",
        ran: ["plan 1", "mail 1"],
      },
      { ran: ["answer 1"], got: { mail: "interrupted" } },
    ],
    conversation: ["plan 1.", "interrupted", "answer 1."],
  },
  "repeat: false holds for a step that has failed": {
    tries: [
      { program: [step("mail", { once: true }), fail], fails: ["mail"], ran: ["mail 1"] },
      { program: [step("mail", { once: true })], ran: [], got: { mail: "interrupted" } },
    ],
  },
  "a failure runs again although a parallel step has finished after it": {
    tries: [
      {
        program: [parallel([step("a")], [step("b")]), fail],
        held: ["a", "b"],
        fails: ["a"],
        passes: ["b"],
        ran: ["a 1", "b 1"],
      },
      { program: [parallel([step("a")], [step("b")]), step("c")], ran: ["a 2", "c 1"], got: { a: "a 2", b: "b 1" } },
    ],
  },
  "steps inside a failed step keep their results": {
    tries: [
      {
        program: [uncaught(step("outer", { inner: [step("good", { once: true }), uncaught(step("bad"))] }))],
        fails: ["bad"],
        ran: ["outer 1", "good 1", "bad 1"],
      },
      { ran: ["outer 2", "bad 2"], got: { good: "good 1", bad: "bad 2", outer: "outer 2" } },
    ],
  },
  "a failure stays if a finished step has followed it": {
    tries: [
      {
        program: [step("a"), step("fallback"), answer],
        fails: ["a", "answer"],
        ran: ["a 1", "fallback 1", "answer 1"],
      },
      { ran: ["answer 2"], got: { a: "failed: a 1", fallback: "fallback 1" } },
    ],
  },
  "a fallback that has failed, too, need not be called": {
    tries: [
      { program: [step("a"), uncaught(step("fallback"))], fails: ["a", "fallback"], ran: ["a 1", "fallback 1"] },
      { program: [step("a"), step("use")], ran: ["a 2", "use 1"] },
    ],
  },
  "a fallback that is called again counts its attempts, and repeat: false holds for it": {
    tries: [
      {
        program: [step("a"), step("b"), step("c", { once: true }), fail],
        fails: ["a", "b", "c"],
        ran: ["a 1", "b 1", "c 1"],
      },
      {
        program: [step("a"), step("b"), step("c", { once: true })],
        fails: ["a"],
        ran: ["a 2", "b 2"],
        got: { a: "failed: a 2", c: "interrupted" },
      },
    ],
  },
  "an agent that has failed before its first step": {
    tries: [
      { program: [history, pause("start"), fail], ran: [] },
      { program: shop, ran: shopped },
    ],
    conversation: ["plan 1.", "pay 1", "answer 1."],
  },
};

/**
 * @param {Run} run
 * @param {Try} one
 * @param {Program} program
 * @param {Host} host
 * @param {string} status
 */
async function playTry(run, { held = [], fails = [], passes = [], lostAt, killedAt }, program, host, status) {
  if (killedAt) await run.killAt(host, program, killedAt);
  const job = run.start(host, lostAt ? "dies" : "lives", program).openAll(...held, ...fails, lostAt ?? "");
  for (const label of held) await run.reach(job, label);
  for (const label of fails) await job.fail(label);
  for (const label of held.filter((it) => fails.includes(it))) await job.message("got", label);
  for (const label of passes) await job.pass(label);
  if (!lostAt) return run.done(job.openAll(), status);
  await run.reach(job, lostAt);
  await run.kill(job, 0);
  return run.ended("lost");
}

/**
 * @param {import("./play.js").Stage} stage
 * @param {Chain} chain
 * @param {import("./play.js").First} first
 * @param {Host} later
 */
export const playChain = (stage, { tries, conversation }, first, later) =>
  play(stage, async (thread) => {
    /** @type {Program} */
    let program = [];
    for (const [n, one] of tries.entries()) {
      if (one.retry?.force) await assert.rejects(thread.runs[n - 1].retry({ from: one.retry.from }), /later_step/);
      program = one.program ?? program;
      const status = n === tries.length - 1 ? "completed" : "failed";
      if (n > 0) await playTry(await thread.runs[n - 1].retry(one.retry), one, program, later, status);
      else if (typeof first === "string") await playTry(await thread.ask(), one, program, first, status);
      else await thread.restore(first);
      const run = thread.runs[n];
      assert.deepEqual(run.jobs.flatMap(attemptsOf).sort(), one.ran.toSorted(), `the functions of run ${n}`);
      const last = run.jobs[run.jobs.length - 1];
      for (const [label, text] of Object.entries(one.got ?? {}))
        assert.equal(textOf(last.all("got", label)[0]), text, `${label} in run ${n}`);
      for (const { messages } of last.all("history"))
        assert.deepEqual(
          messages.map(({ content }) => content),
          ["Hello"],
          `the history of run ${n}`,
        );
    }

    const { runs } = thread;
    const keys = (await Promise.all(runs.map((run) => run.records())))
      .flat()
      .flatMap(({ begin }) => (begin ? keyOf(runs[0].id, begin) : []));
    const began = runs.flatMap(({ jobs }) => jobs.flatMap((job) => job.all("began")));
    for (const { label, key } of began)
      assert.ok(
        keys.includes(key) && key === began.find((it) => it.label === label)?.key,
        `${label} has the key of the first run`,
      );
    if (!conversation) return;
    for (const scope of ["thread", "branch"]) {
      const messages = await runs[runs.length - 1].messages(scope);
      assert.deepEqual(
        messages.map(({ content }) => textOf({ value: content })),
        ["Hello", ...conversation],
        `the ${scope} has each message once`,
      );
    }
  });

/**
 * Retries that a host claims.
 * @type {import("./waits/sleeps.js").Scenarios}
 */
export const claimedRetries = {
  async "two retries at once make one run, and it has the first input"(office) {
    const { run, job } = await office.ask([history, step("a"), nap("nap", 1), answer, nap("rest", 1)]);
    const host = office.serve();
    await job.openAll("answer").fail("answer");
    await run.ended("failed");
    job.openAll();
    const [retry, same] = await Promise.all([run.retry(), run.retry()]);
    const { retryOf, firstRunId } = await retry.ended("completed");
    assert.deepEqual(
      [same.id, retryOf, firstRunId, attemptsOf(job)],
      [retry.id, run.id, run.id, ["a 1", "answer 1", "answer 2"]],
    );
    assert.deepEqual(
      job.all("history").map(({ messages }) => messages.map(({ content }) => content)),
      [["Hello"], ["Hello"]],
    );
    await assert.rejects(retry.retry(), /not_retryable.*"reason":"status"/);
    await stop(host);
  },

  async "a retry is refused if the thread has gone on"(office) {
    const { run } = await office.ask([fail]);
    const host = office.serve();
    await run.ended("failed");
    await (await office.say(run, "never mind")).run.ended("completed");
    await assert.rejects(run.retry(), /not_retryable.*"reason":"thread_moved_on"/);
    await stop(host);
  },

  async "a failed child goes on, and a finished one does not run again"(office) {
    const good = office.child([step("good"), returns("one")]);
    const bad = office.child([step("before"), uncaught(step("bad")), returns("two")]);
    const { run, job } = await office.ask([call("good", good), uncaught(call("bad", bad))]);
    const host = office.serve();
    good.job.openAll();
    await bad.job.openAll("bad").fail("bad");
    await run.ended("failed");
    bad.job.openAll();
    await (await run.retry()).ended("completed");
    assert.deepEqual([attemptsOf(good.job), attemptsOf(bad.job)], [["good 1"], ["before 1", "bad 1", "bad 2"]]);
    assert.equal(new Set(bad.job.all("began", "bad").map(({ key }) => key)).size, 1);
    await job.until("the child's result", () => job.all("got", "bad").some(({ value }) => value === "two"));
    await stop(host);
  },
};
