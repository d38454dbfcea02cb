// Hosts that claim their runs: how many and which ones they take, drains, cancels, and a run that kills its hosts.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";
import { attemptsOf, stop } from "./office.js";
import { Thread } from "./play.js";
import { sleep, step, tool } from "./program.js";

/** @type {Record<string, (office: import("./office.js").Office) => Promise<void>>} */
export const servings = {
  async "it never has more runs than its concurrency, and takes the oldest first"(office) {
    const asked = [];
    for (let n = 0; n < 6; n++) asked.push(await office.ask([step("work")]));
    const host = office.serve({ concurrency: 2 });
    for (const [n, { run, job }] of asked.entries()) {
      await Promise.all(asked.slice(n, n + 2).map((it) => it.job.message("gate")));
      for (const later of asked.slice(n + 2))
        assert.deepEqual([(await later.run.read()).epoch, later.job.messages], [0, []]);
      job.openAll();
      await run.ended("completed");
    }
    await stop(host);
  },

  async "tenants take turns, so the only job of one does not wait behind the backlogs of others"(office) {
    const agent = `${office.prefix}agent`;
    const asked = [await office.ask([step("work")], { agent })];
    for (const id of ["a:1", "a:2", "a:3", "b:1", "b:2", "small:1"])
      asked.push(
        await office.askIn(new Thread(asked[0].run.thread.stage, office.prefix + id), [step("work")], { agent }),
      );
    const host = office.serve({ agent, concurrency: 1 });
    for (const n of [0, 1, 4, 6, 2, 5, 3]) {
      asked[n].job.openAll();
      await asked[n].run.ended("completed");
    }
    await stop(host);
  },

  async "it takes only the runs with its agent name"(office) {
    const names = ["billing", undefined, "support"];
    const asked = [];
    for (const name of names) asked.push(await office.ask([step("work")], { agent: name }));
    for (const n of [2, 1, 0]) {
      const host = office.serve({ agent: names[n] });
      asked[n].job.openAll();
      await asked[n].run.ended("completed");
      await stop(host);
      for (const other of asked.slice(0, n)) assert.equal((await other.run.read()).epoch, 0);
    }
  },

  async "a drain lets a step finish and starts no new one, and the next host does not repeat it"(office) {
    const long = await office.ask([
      step("plan", { calls: ["charge"] }),
      tool("charge", { once: true, inner: [step("reserve"), step("book")] }),
      step("answer"),
    ]);
    const short = await office.ask([step("answer")]);
    const host = office.serve();
    await Promise.all([long.job.openAll("reserve").message("gate", "reserve"), short.job.message("gate")]);
    host.drain(120_000);
    await host.message("draining");
    const late = await office.ask([step("answer")]);
    for (const { job } of [long, short, late]) job.openAll();
    assert.equal((await host.message("done")).status, "served");
    assert.deepEqual(attemptsOf(long.job), ["plan 1", "charge 1", "reserve 1", "book 1"]);
    assert.deepEqual(
      [(await long.run.read()).lease.state, (await short.run.read()).status, late.job.messages],
      ["released", "completed", []],
    );

    const next = office.serve();
    await Promise.all([long.run.ended("completed"), late.run.ended("completed")]);
    assert.deepEqual(attemptsOf(long.job).slice(4), ["answer 1"]);
    await stop(next);
  },

  async "a drain gives up a step that needs more time than it has"(office) {
    const { run, job } = await office.ask([step("work")]);
    const host = office.serve();
    await job.message("gate");
    await run.recorded("begin", "work#1");
    host.drain(100);
    await job.message("stopped", "work");
    assert.equal((await host.message("done")).status, "served");
    assert.equal((await run.read()).lease.state, "released");

    job.held.clear();
    job.openAll();
    const next = office.serve();
    await run.ended("completed");
    assert.deepEqual(attemptsOf(job), ["work 1", "work 2"]);
    await stop(next);
  },

  // The first renewal comes later than the suite waits, so it cannot bring the cancel.
  async "a cancel reaches a silent step, and only that one"(office) {
    const asked = [
      await office.ask([step("work")]),
      await office.ask([step("work")]),
      await office.ask([step("work")]),
    ];
    const host = office.serve();
    await Promise.all(asked.map(({ job }) => job.message("gate")));
    for (const { run, job } of asked.slice(0, 2)) {
      await run.cancel(600_000);
      await job.message("stopped", "work");
      await run.ended("cancelled");
    }
    asked[2].job.openAll();
    await asked[2].run.ended("completed");
    await stop(host);
  },

  // A healthy run needs some time for its step, so it usually dies whenever it shares a host with the poison run.
  async "a run that kills its only host fails, and the healthy runs beside it complete"(office) {
    const work = () => office.ask([step("work", { inner: [sleep(300)] })]);
    const [first, second, poison, third] = [
      await work(),
      await work(),
      await office.ask([step("crash")]),
      await work(),
    ];
    const healthy = [first, second, third];
    /** @type {string[]} */
    const dead = [];
    for (let ended = false; !ended;) {
      assert.ok(dead.length < 12, "the poison run does not end");
      const host = office.serve({ maxTakeovers: 1 }, "alone");
      await until(
        "a crash, or the end of all runs",
        async () => poison.job.held.has("crash") || (ended = await office.expire(dead)),
      );
      await host.process.kill(host);
      dead.push((await poison.run.read()).lease.holder);
      poison.job.held.clear();
      for (const { job } of healthy) job.openAll();
    }
    for (const { run } of healthy) await run.ended("completed");
    assert.equal((await poison.run.ended("failed")).error.code, "too_many_takeovers");
  },
};
