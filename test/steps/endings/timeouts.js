// The timeouts of steps, calls and runs. A gate that stays closed makes a step time out, however fast the machine is.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../../js/tests/stage.js";
import { approval, attemptsOf, contentsOf, cutOff, stop, withEnoughTime } from "../office.js";
import { keyOf, problemOf } from "../play.js";
import { call, defer, inbox, model, nap, parallel, quick, race, returns, step, tool, uncaught } from "../program.js";
import { hourMs } from "../waits/sleeps.js";

const twice = { attempts: 2, delayMs: 1 };

/** @type {import("../waits/sleeps.js").Scenarios} */
export const timeouts = {
  async "a tool that times out fails with step_timeout, its signal aborts, and its text is withdrawn"(office) {
    const { run, job } = await office.ask([
      model("plan", "t"),
      tool("t", { timeoutMs: 500, speaks: true }),
      model("answer"),
    ]);
    const host = office.serve();
    await job.openAll("plan", "t").message("gate", "plan");
    const opened = Date.now();
    job.openAll("t");
    const [{ code, cause, error }] = await Promise.all([job.message("got", "t"), job.message("stopped", "t")]);
    assert.ok(Date.now() >= opened + 500, "not early");
    await run.ended("completed");
    assert.deepEqual(
      [code, cause?.code, await contentsOf(run)],
      ["step_timeout", "step_timeout", ["Hello", "plan 1.", error, "answer 1."]],
    );
    assert.equal((await run.records()).find((record) => record.step === "tool:t#1")?.code, "step_timeout");
    await stop(host);
  },

  async "a function that ignores its signal fails at once, and its later text and result are dropped"(office) {
    const { run, job } = await office.ask([step("slow", { timeoutMs: 200, deaf: true, speaks: true }), model("next")]);
    const host = office.serve();
    await job.message("gate", "next");
    await job.openAll("next").message("note", "slow");
    job.openAll();
    await run.ended("completed");
    assert.deepEqual(
      [job.all("got", "slow").map(({ code }) => code), await contentsOf(run)],
      [["step_timeout"], ["Hello", "next 1."]],
    );
    assert.deepEqual(
      (await run.records()).flatMap((record) => record.step ?? []),
      ["slow#1", "model#1"],
    );
    assert.deepEqual(
      (await run.events()).filter(({ name }) => name === "slow"),
      [],
    );
    await stop(host);
  },

  async "the option retry applies after a timeout, with the same key"(office) {
    const host = office.serve();
    const { run, job } = await withEnoughTime(async (timeoutMs) => {
      const { run, job } = await office.ask([step("work", { timeoutMs, retry: twice, speaks: true })]);
      job.decide(() => (job.all("began").length > 1 ? "pass" : "hold"));
      return (await job.message("got")).code !== "step_timeout" && { run, job };
    });
    await run.ended("completed");
    const began = job.all("began");
    const { word } = began[1];
    assert.deepEqual(
      began.map(({ key, attempt }) => [key, attempt]),
      [1, 2].map((attempt) => [keyOf(run.id, "work#1"), attempt]),
    );
    assert.deepEqual([(await job.message("got")).value, await contentsOf(run)], [word, ["Hello", `${word}.`]]);
    await stop(host);
  },

  async "a timeout limits each attempt and no delay, and `when` learns of it"(office) {
    const { run, job } = await office.ask([
      step("each", { timeoutMs: 100, retry: { attempts: 3, delayMs: 200 } }),
      step("unless", { timeoutMs: 100, retry: { ...twice, unless: "step_timeout" } }),
    ]);
    const host = office.serve();
    await run.ended("completed");
    await job.message("got", "unless");
    assert.deepEqual(
      [attemptsOf(job).sort(), job.all("got").map(({ code }) => code)],
      [
        ["each 1", "each 2", "each 3", "unless 1"],
        ["step_timeout", "step_timeout"],
      ],
    );
    await stop(host);
  },

  async "with repeat: false, a timeout interrupts the step, and no attempt follows"(office) {
    const options = { timeoutMs: 200, once: true, retry: twice };
    const { run, job } = await office.ask([model("plan", "t"), step("mail", options), tool("t", options)]);
    job.openAll("mail", "t");
    const host = office.serve();
    await run.ended("completed");
    await stop(host);
    const { interrupted, code } = await job.message("got", "mail");
    assert.deepEqual([interrupted, code, attemptsOf(job).sort()], [true, "step_timeout", ["mail 1", "plan 1", "t 1"]]);
    assert.deepEqual(await contentsOf(run), ["Hello", "plan 1.", '{"status":"interrupted","reason":"timeout"}']);
    assert.deepEqual(
      (await run.records()).filter((record) => record.interrupted).map((record) => [record.step, record.code]),
      [
        ["mail#1", "step_timeout"],
        ["tool:t#1", "step_timeout"],
      ],
    );
  },

  async "inner steps that run at a timeout count as cut off, and finished ones stay"(office) {
    const inner = [step("done"), parallel([step("free")], [step("guarded", { once: true })])];
    const host = office.serve();
    const { run, job } = await withEnoughTime(async (timeoutMs) => {
      const { run, job } = await office.ask([step("outer", { timeoutMs, retry: twice, inner })]);
      job.decide((label) => (label === "done" || job.all("began", "outer").length > 1 ? "pass" : "hold"));
      const { code } = await job.message("got", "outer");
      const second = job.messages.indexOf(job.all("began", "outer")[1]);
      const wereRunning =
        job.messages.slice(0, second).filter(({ kind, label }) => kind === "gate" && label !== "done").length === 2;
      return code !== "step_timeout" && wereRunning && { run, job };
    });
    await run.ended("completed");
    await stop(host);
    assert.deepEqual(attemptsOf(job).sort(), ["done 1", "free 1", "free 2", "guarded 1", "outer 1", "outer 2"]);
    assert.deepEqual(
      [job.all("got", "guarded").at(-1)?.interrupted, new Set(job.all("began", "free").map(({ key }) => key)).size],
      [true, 1],
    );
  },

  async "a timeout ends the waits inside its step, and such an inbox takes nothing"(office) {
    const waits = [
      parallel(
        [nap("night", hourMs)],
        [inbox("message", hourMs)],
        [call("child", office.child([]), { agent: "nobody" })],
      ),
    ];
    const { run, job } = await office.ask([step("outer", { timeoutMs: 1000, inner: waits }), step("work")]);
    const host = office.serve();
    await job.message("gate", "work");
    const next = await office.say(run, "next");
    await sleep(500); // the time for a wrong take
    job.openAll();
    await run.ended("completed");
    assert.deepEqual(
      [(await job.message("got", "outer")).code, (await next.run.ended("completed")).takenBy],
      ["step_timeout", undefined],
    );
    await stop(host);
  },

  async "a later host gets the same timeout, and is not held up by its inner steps"(office) {
    const { run, job } = await office.ask([
      step("outer", { timeoutMs: 500, inner: [step("inner")] }),
      step("mail", { timeoutMs: 100, once: true }),
      inbox("wake", hourMs),
      quick("last"),
    ]);
    const host = office.serve();
    await run.asleep("message");
    await office.say(run, "wake up");
    await run.ended("completed");
    await stop(host);
    for (const label of ["outer", "mail"]) {
      const [first, ...later] = job.all("got", label);
      assert.deepEqual([first.code, later, job.all("began", label).length], ["step_timeout", [first], 1]);
    }
  },

  async "a host warns of a step that holds up the end of its run"(office) {
    const name = `slow-${office.prefix}`;
    const { run, job } = await office.ask([race("first", [step("slow", { name })], [step("fast")])]);
    const host = office.serve();
    await job.message("gate", "slow");
    job.openAll("slow");
    const line = await until(
      "the warning",
      async () => (await sleep(500), host.process.log.split("\n").find((line) => line.includes(name))),
    );
    assert.match(line, /timeout/i);
    assert.equal((await run.read()).status, "running");
    job.openAll();
    await run.ended("completed");
    await stop(host);
  },

  async "a call times out with its child, also if no host takes that"(office) {
    const { run, job } = await office.ask([call("child", office.child([]), { agent: "nobody", timeoutMs: 300 })]);
    const host = office.serve();
    await run.ended("completed");
    const [child, { code, runId }] = [await run.child(), await job.message("got", "child")];
    const { startedAt, endedAt } = await child.ended("failed", "run_timeout");
    assert.deepEqual([code, runId, endedAt - startedAt >= 300], ["step_timeout", child.id, true]);
    await stop(host);
  },

  async "the timeout of a call needs no host, and wakes its caller"(office) {
    const { run, job } = await office.ask([call("child", office.child([]), { agent: "nobody", timeoutMs: 7000 })]);
    const first = office.serve();
    const child = await run.child();
    await stop(first);
    await child.ended("failed", "run_timeout");
    const next = office.serve();
    await run.ended("completed");
    assert.equal((await job.message("got", "child")).code, "step_timeout");
    await stop(next);
  },

  async "the timeout of a call stops the step of a grandchild"(office) {
    const host = office.serve();
    const { run, job } = await withEnoughTime(async (timeoutMs) => {
      const grandchild = office.child([step("work")]);
      const asked = await office.ask([call("child", office.child([call("grandchild", grandchild)]), { timeoutMs })]);
      await asked.run.ended("completed");
      return grandchild.job.all("gate").length > 0 && (await grandchild.job.message("stopped", "work")) && asked;
    });
    assert.equal((await job.message("got", "child")).code, "step_timeout");
    await (await (await run.child()).child()).ended("failed", "run_timeout");
    await stop(host);
  },

  async "the timeout of a call also covers the question of its child"(office) {
    const host = office.serve();
    const child = await withEnoughTime(async (timeoutMs) => {
      const asking = office.child([step("question", { asks: true })]);
      asking.job.openAll();
      const { run, job } = await office.ask([call("child", asking, { timeoutMs })]);
      await run.ended("completed");
      assert.equal((await job.message("got", "child")).code, "step_timeout");
      const child = await run.child();
      return (await child.end()).status === "waiting" && child;
    });
    assert.equal(
      (await problemOf(office.askIn(child.thread, [step("pay")], approval("question")))).code,
      "interrupt_not_pending",
    );
    await stop(host);
  },

  async "the time of a run begins with its first host, and sleeps count"(office) {
    const { run } = await office.ask([nap("night", hourMs)], { timeoutMs: 1000 });
    const next = await office.say(run, "next");
    await sleep(1200);
    assert.equal((await run.read()).status, "running");
    const served = Date.now();
    const host = office.serve();
    assert.ok((await run.ended("failed", "run_timeout")).endedAt >= served + 1000);
    await next.run.ended("completed");
    await stop(host);
  },

  async "a run times out without a host"(office) {
    await withEnoughTime(async (timeoutMs) => {
      const { run } = await office.ask([nap("night", hourMs)], { timeoutMs });
      const host = office.serve();
      await until("the first host", async () => (await run.read()).epoch > 0);
      await cutOff(host);
      const { ended } = await run.read();
      await run.ended("failed", "run_timeout");
      return !ended;
    });
  },

  async "a run that times out stops its step, and keeps no place if a step hangs"(office) {
    const host = office.serve({ concurrency: 1 });
    await withEnoughTime(async (timeoutMs) => {
      const { run, job } = await office.ask(
        [parallel([step("heeds")], [step("hangs", { deaf: true })]), step("never")],
        { timeoutMs },
      );
      await run.ended("failed", "run_timeout");
      await (await office.ask([quick("next")])).run.ended("completed");
      assert.deepEqual(job.all("began", "never"), []);
      return job.all("gate").length === 2 && job.message("stopped", "heeds");
    });
    await stop(host);
  },

  async "a run of `record` times out, also with an old host"(office) {
    await Promise.all(
      [office.host, /** @type {import("../hosts.js").Host} */ (`old ${office.host}`)].map((host) =>
        withEnoughTime(async (timeoutMs) => {
          const { run } = await office.ask([], { timeoutMs });
          const job = run.start(host, "lives", [step("work")], { leaseMs: 4 * timeoutMs });
          await run.ended("failed", "run_timeout");
          if (job.all("gate").length === 0) return false;
          const [{ status }] = await Promise.all([job.message("done"), job.message("stopped", "work")]);
          assert.equal(status, "failed");
          return true;
        }),
      ),
    );
  },

  async "the retry of a run that has timed out gets the whole time again, and continues its child"(office) {
    const host = office.serve();
    const { first, job, child, cleanup, timeoutMs } = await withEnoughTime(async (timeoutMs) => {
      const [child, cleanup] = [office.child([step("before"), step("slow"), returns("done")]), office.child([])];
      const { run, job } = await office.ask(
        [defer("cleanup", cleanup, { on: ["completed"] }), step("a"), uncaught(call("child", child))],
        { timeoutMs },
      );
      job.openAll();
      child.job.openAll("slow");
      await run.ended("failed", "run_timeout");
      return child.job.all("gate", "slow").length > 0 && { first: run, job, child, cleanup, timeoutMs };
    });
    const retried = Date.now();
    let run = await first.retry();
    assert.ok((await run.ended("failed", "run_timeout")).endedAt >= retried + timeoutMs);
    child.job.openAll();
    do run = await run.retry();
    while ((await run.end()).error?.code === "run_timeout");
    await run.ended("completed");
    assert.deepEqual(
      [attemptsOf(job), child.job.all("began", "before").length, (await job.message("got", "child")).value],
      [["a 1"], 1, "done"],
    );
    assert.equal((await cleanup.job.message("called")).callerStatus, "completed");
    await stop(host);
  },

  async "a retry gives a step and a call that have timed out their time again"(office) {
    const host = office.serve();
    for (const waits of [false, true]) {
      const child = office.child([step("work")]);
      const asked = await office.ask([
        uncaught(waits ? call("slow", child, { timeoutMs: 1500 }) : step("slow", { timeoutMs: 1500 })),
      ]);
      await asked.run.ended("failed", "agent_failed");
      const retried = Date.now();
      let run = await asked.run.retry();
      assert.ok((await run.ended("failed", "agent_failed")).endedAt >= retried + 1500);
      for (const { job } of [asked, child]) job.openAll();
      do run = await run.retry();
      while ((await run.end()).status === "failed" && /timed out/.test((await run.failure()).message));
      await run.ended("completed");
    }
    await stop(host);
  },
};
