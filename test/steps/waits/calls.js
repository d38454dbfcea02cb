// run.call: children, their results, and runs that only wait for them.
import assert from "node:assert/strict";
import { approval, attemptsOf, stop } from "../office.js";
import { call, fail, nap, parallel, race, returns, step } from "../program.js";
import { hourMs } from "./sleeps.js";

const manyCalls = process.env.STEPS_WAITS === "all" ? 1000 : 100;

/** @type {import("./sleeps.js").Scenarios} */
export const calls = {
  async "a call releases the parent, and returns what the child returns"(office) {
    const value = { answer: ["\u{1F600}", 1.5, null] };
    const child = office.child([step("work"), returns(value)]);
    const { run, job } = await office.ask([call("child", child)]);
    const host = office.serve();
    await run.asleep("calls");
    child.job.openAll();
    await run.ended("completed");
    assert.deepEqual((await job.message("got", "child")).value, value);
    assert.deepEqual(
      (await run.records()).map(({ begin, step, value }) => begin ?? [step, value]),
      ["child#1", ["child#1", value]],
    );
    const children = await run.children();
    const { callerRunId, threadId, agent, status } = await children[0].read();
    assert.deepEqual([children.length, callerRunId, agent, status], [1, run.id, undefined, "completed"]);
    assert.ok(threadId.startsWith(`${run.thread.id}/`));
    await stop(host);
  },

  async "a child needs no step and no result, and a failed child fails the call"(office) {
    const { run, job } = await office.ask([
      call("plain", office.child([returns("text")])),
      call("nothing", office.child([])),
      call("failed", office.child([fail])),
    ]);
    const host = office.serve();
    await run.ended("completed");
    assert.deepEqual(
      [(await job.message("got", "plain")).value, (await job.message("got", "nothing")).value],
      ["text", null],
    );
    const { error } = await job.message("got", "failed");
    assert.ok(error);
    assert.equal((await run.records()).at(-1)?.error, error);
    await stop(host);
  },

  async "a child gets the agent and the limit of its call, and its cancel fails the call"(office) {
    const options = { agent: "other", limit: { key: office.prefix, max: 3 } };
    const { run, job } = await office.ask([call("child", office.child([]), options)]);
    const host = office.serve();
    const child = await run.child();
    const { agent, limit, epoch } = await child.read();
    assert.deepEqual({ agent, limit, epoch }, { ...options, epoch: 0 });
    await child.cancel();
    await run.ended("completed");
    assert.match((await job.message("got", "child")).error ?? "", /cancel/i);
    await stop(host);
  },

  async "a call waits for the run that answers the child's question"(office) {
    const asking = office.child([step("question", { asks: true }), returns("too early")]);
    asking.job.openAll();
    const { run, job } = await office.ask([call("child", asking)]);
    const host = office.serve();
    const child = await run.child();
    await child.ended("waiting");
    await run.asleep("calls");
    const answer = await office.askIn(child.thread, [returns("answered")], approval("question"));
    await run.ended("completed");
    assert.deepEqual(
      [(await job.message("got", "child")).value, (await answer.run.read()).callerRunId],
      ["answered", run.id],
    );
    await stop(host);
  },

  async "a cancel of the parent cancels its children and theirs"(office) {
    const host = office.serve();
    for (const inStep of [false, true]) {
      const grandchild = office.child([step("work")]);
      const calling = call("child", office.child([call("grandchild", grandchild)]));
      const { run } = await office.ask([inStep ? step("outer", { inner: [calling] }) : calling]);
      await grandchild.job.message("gate", "work");
      await run.cancel();
      await grandchild.job.message("stopped", "work");
      const child = await run.child();
      for (const each of [run, child, await child.child()]) await each.ended("cancelled");
    }
    await stop(host);
  },

  async "a sleep can win a race against a call"(office) {
    const slow = office.child([nap("night", hourMs)]);
    const { run, job } = await office.ask([race("first", [call("child", slow)], [nap("timeout", 500)])]);
    const host = office.serve();
    await run.ended("completed");
    assert.equal((await job.message("chose", "first")).branch, 1);
    await stop(host);
  },

  async "calls inside steps nest with a concurrency of 1 and a limit of 1"(office) {
    const limit = { key: office.prefix, max: 1 };
    /** @type {(depth: number) => import("../program.js").Program} */
    const level = (depth) => {
      if (depth === 0) return [returns(0)];
      const children = [office.child(level(depth - 1)), office.child(level(depth - 1))];
      for (const { job } of children) job.openAll();
      return [
        step("outer", { inner: [parallel(...children.map((child, n) => [call(`child ${n}`, child, { limit })]))] }),
        returns(depth),
      ];
    };
    const { run, job } = await office.ask(level(3), { limit });
    job.openAll();
    const host = office.serve({ concurrency: 1 });
    await run.ended("completed");
    assert.deepEqual(
      [(await job.message("got", "child 0")).value, (await job.message("got", "child 1")).value, attemptsOf(job)],
      [2, 2, ["outer 1"]],
    );
    await stop(host);
  },

  async "a parent needs a free place of its host again before it gets a result"(office) {
    const child = office.child([step("work")]);
    const parent = await office.ask([step("outer", { inner: [call("child", child, { agent: "other" })] })]);
    const filler = await office.ask([step("work")]);
    const hosts = [office.serve({ concurrency: 1 }), office.serve({ agent: "other" })];
    await filler.job.message("gate", "work");
    child.job.openAll();
    await (await parent.run.child()).ended("completed");
    assert.deepEqual(parent.job.all("got"), []);
    filler.job.openAll();
    await parent.job.message("gate", "outer");
    const later = await office.ask([step("work")]);
    assert.equal((await later.run.read()).epoch, 0);
    for (const { job } of [parent, later]) job.openAll();
    await Promise.all([parent.run.ended("completed"), later.run.ended("completed")]);
    await Promise.all(hosts.map(stop));
  },

  async "many calls at once need only a concurrency of 4"(office) {
    const numbers = Array.from({ length: manyCalls }, (_, n) => n);
    const { run } = await office.ask([parallel(...numbers.map((n) => [call(String(n), office.child([returns(n)]))]))]);
    const host = office.serve({ concurrency: 4 });
    await run.ended("completed");
    const results = (await run.records()).filter((record) => record.step).map((record) => [record.step, record.value]);
    assert.deepEqual(
      results.sort((a, b) => Number(a[1]) - Number(b[1])),
      numbers.map((n) => [`${n}#1`, n]),
    );
    await stop(host);
  },
};
