// What an agent learns about a failure, and what it can decide from that.
import assert from "node:assert/strict";
import { attemptsOf, stop } from "../office.js";
import { play } from "../play.js";
import { call, fail, model, pause, step, tool, uncaught } from "../program.js";

/**
 * @import { Host } from "../hosts.js"
 * @import { Instruction } from "../program.js"
 * @import { Message } from "../processes.js"
 */

const declined = step("charge", { fails: true, code: "declined" });

/**
 * Checks that an error has the cause of the step `declined`.
 * @param {Message} got
 */
function checkDeclined({ cause, refusal }) {
  assert.match(cause?.name ?? "", /refusal$/i);
  assert.deepEqual([cause?.message, cause?.code, cause?.status, refusal], ["charge 1", "declined", 402, true]);
}

/** @type {import("../waits/sleeps.js").Scenarios} */
export const errors = {
  async "a step tries again only if `when` is true"(office) {
    const retry = { attempts: 3, delayMs: 1, unless: "declined" };
    const { run, job } = await office.ask([
      { ...declined, retry },
      step("search", { fails: true, code: "busy", retry }),
    ]);
    job.openAll();
    const host = office.serve();
    await run.ended("completed");
    assert.deepEqual(attemptsOf(job), ["charge 1", "search 1", "search 2", "search 3"]);
    checkDeclined(await job.message("got", "charge"));
    assert.equal((await job.message("got", "search")).cause?.message, "search 3");
    await stop(host);
  },

  async "a panic or an exit is a failure of its attempt, and outside steps one of its run"(office) {
    const { run, job } = await office.ask([
      step("work", { fails: true, panics: true, retry: { attempts: 2, delayMs: 1 } }),
      { ...fail, panics: true },
    ]);
    job.openAll();
    const host = office.serve();
    assert.equal((await run.ended("failed", "agent_failed")).epoch, 1);
    assert.deepEqual(attemptsOf(job), ["work 1", "work 2"]);
    assert.match((await job.message("got", "work")).error ?? "", /work 2/);
    assert.match((await run.failure()).message, /the program fails/);
    await stop(host);
  },

  async "the error of a call has the child's id and its cause, and readers do not get that"(office) {
    const child = office.child([uncaught(declined)]);
    const { run, job } = await office.ask([model("plan", "t"), tool("t", { inner: [uncaught(call("child", child))] })]);
    for (const each of [job, child.job]) each.openAll();
    const host = office.serve();
    await run.ended("completed");
    const failed = await run.child();
    for (const label of ["child", "t"]) {
      const got = await job.message("got", label);
      checkDeclined(got);
      assert.equal(got.runId, failed.id, label);
    }
    const seen = await Promise.all([run, failed].flatMap((each) => [each.events(), each.messages(), each.read()]));
    assert.doesNotMatch(JSON.stringify(seen), /charge 1/);
    await stop(host);
  },

  async "a cause passes through a child that throws it on, also inside another error"(office) {
    const grandchild = office.child([uncaught(declined)]);
    const child = office.child([
      { op: "try", inner: [uncaught(call("grandchild", grandchild))], catch: [], rethrows: true, wraps: true },
    ]);
    const { run, job } = await office.ask([call("child", child)]);
    grandchild.job.openAll();
    const host = office.serve();
    await run.ended("completed");
    const got = await job.message("got", "child");
    checkDeclined(got);
    assert.equal(got.runId, (await run.child()).id);
    await stop(host);
  },

  async "readers get the text and the code of the outermost public error, and nothing of its cause"(office) {
    const tooLong = (/** @type {string} */ name) => uncaught(step(name, { fails: true, public: "too_long" }));
    /** @type {(inner: Instruction, how: { wraps?: boolean, public?: string }) => Instruction} */
    const rethrow = (inner, how) => ({ op: "try", inner: [inner], catch: [], rethrows: true, ...how });
    const givesUp = rethrow(uncaught(declined), { public: "gave_up" });
    const gaveUp = { code: "gave_up", message: "the program gives up" };
    /** @type {[Instruction[], { code: string, message: string }][]} */
    const cases = [
      [[{ ...fail, public: "closed" }], { code: "closed", message: "the program fails" }],
      [[tooLong("model")], { code: "too_long", message: "model 1" }],
      [
        [rethrow(uncaught(step("outer", { inner: [tooLong("inner")] })), { wraps: true })],
        { code: "too_long", message: "inner 1" },
      ],
      [[givesUp], gaveUp],
      [[uncaught(step("outer", { inner: [givesUp] }))], gaveUp],
      [[rethrow(tooLong("replaced"), { public: "gave_up" })], gaveUp],
      [
        [{ op: "try", inner: [tooLong("handled")], catch: [fail] }],
        { code: "agent_failed", message: "The agent failed." },
      ],
      [[uncaught(declined)], { code: "agent_failed", message: "The agent failed." }],
    ];
    const host = office.serve();
    await Promise.all(
      cases.map(async ([program, wanted]) => {
        const child = office.child(program);
        const { run } = await office.ask([uncaught(call("child", child))]);
        child.job.openAll();
        await run.ended("failed", wanted.code);
        for (const each of [run, await run.child()]) {
          assert.deepEqual((await each.read()).error, wanted, JSON.stringify(program));
          assert.doesNotMatch(JSON.stringify(await each.events()), /charge \d/);
        }
      }),
    );
    await stop(host);
  },

  async "the error of a call has the exception of a child's agent, and the id of a cancelled child"(office) {
    const { run, job } = await office.ask([
      call("cancelled", office.child([]), { agent: "nobody" }),
      call("failed", office.child([fail])),
    ]);
    const host = office.serve();
    const cancelled = await run.child();
    await cancelled.cancel();
    await run.ended("completed");
    assert.deepEqual(
      [(await job.message("got", "cancelled")).runId, (await job.message("got", "failed")).cause?.message],
      [cancelled.id, "the program fails"],
    );
    await stop(host);
  },
};

/**
 * Checks that a later host gives its agent the errors that the first host has given.
 * @param {import("../play.js").Stage} stage
 * @param {Host} first
 * @param {Host} later
 */
export const playCauses = (stage, first, later) =>
  play(stage, async (thread) => {
    const program = [
      step("plain", { fails: true }),
      step("outer", { inner: [uncaught(declined)] }),
      step("panic", { fails: true, panics: true }),
      step("slow", { timeoutMs: 50 }),
      step("mail", { timeoutMs: 50, once: true }),
      pause("end"),
    ];
    const run = await thread.ask();
    const released = run.start(first, "lives", program).openAll("slow", "mail", "end");
    await released.message("gate", "end");
    released.release();
    await released.message("done");
    const next = run.start(later, "lives", program).openAll();
    await run.done(next);

    // Only the language that has thrown an error can know its class.
    const outcomesOf = (/** @type {typeof next} */ job) =>
      job
        .all("got")
        .filter(({ label }) => label !== "charge")
        .map((got) => ({ ...got, refusal: first === later && got.refusal }));
    checkDeclined(released.all("got", "outer")[0]);
    assert.deepEqual(outcomesOf(next), outcomesOf(released));
  });
