// The option `retry` of steps and tools.
import assert from "node:assert/strict";
import { attemptsOf, stop } from "../office.js";
import { keyOf } from "../play.js";
import { model, step, tool } from "../program.js";
import { hourMs } from "./sleeps.js";

const retry = { attempts: 3, delayMs: 10 };

/** @type {import("./sleeps.js").Scenarios} */
export const retries = {
  async "a step tries again with its key, and the text of a failed attempt is withdrawn"(office) {
    const { run, job } = await office.ask([step("work", { speaks: true, once: true, retry })]);
    const host = office.serve();
    await job.fail("work");
    job.openAll();
    await run.ended("completed");
    assert.deepEqual(
      job.all("began").map(({ key, attempt }) => [key, attempt]),
      [1, 2].map((attempt) => [keyOf(run.id, "work#1"), attempt]),
    );
    assert.deepEqual(
      (await run.messages()).map(({ content }) => content),
      ["Hello", "work 2."],
    );
    assert.deepEqual(
      (await run.events()).filter(({ name }) => name === "work").map(({ value }) => value),
      ["work 2"],
    );
    await stop(host);
  },

  async "the delay doubles, and only the last error is the result of a tool"(office) {
    const { run, job } = await office.ask([model("plan", "t"), tool("t", { retry: { attempts: 4, delayMs: 200 } })]);
    job.openAll("t");
    const host = office.serve();
    /** Each attempt has begun before its time here, and fails after it. */
    const times = [];
    while (times.length < 4) {
      await job.until("the next attempt", () => job.held.has("t"));
      times.push(Date.now());
      job.open("t", "fail");
    }
    await run.ended("completed");
    const { error = "" } = await job.message("got", "t");
    assert.match(error, /Error: t 4$/);
    assert.deepEqual(
      (await run.messages()).filter(({ role }) => role === "tool").map(({ content }) => content),
      ["The tool failed."],
    );
    const failures = (await run.records()).filter((record) => record.retry === "tool:t#1");
    assert.deepEqual(
      failures.map((record) => record.error),
      ["1", "2", "3"].map((n) => error.replace("4", n)),
    );
    for (const [n, { until }] of failures.entries())
      assert.ok(times[n] + 200 * 2 ** n <= Number(until) && Number(until) <= times[n + 1], `delay ${n}`);
    await stop(host);
  },

  async "an error's retryAfterMs replaces the delay, and a long delay releases the run"(office) {
    const soon = step("soon", { fails: true, retryAfterMs: 10, retry: { attempts: 2, delayMs: hourMs } });
    const { run, job } = await office.ask([soon, step("later", { fails: true, retryAfterMs: 2 * hourMs, retry })]);
    job.openAll();
    const host = office.serve();
    assert.ok((await run.asleep("time")).wait.until > Date.now() + 1.5 * hourMs);
    assert.deepEqual(attemptsOf(job), ["soon 1", "soon 2", "later 1"]);
    await stop(host);
  },

  async "the jitter adds at most a quarter to a delay"(office) {
    const began = Date.now();
    const { run, job } = await office.ask([step("work", { fails: true, retry: { attempts: 2, delayMs: hourMs / 2 } })]);
    job.openAll();
    const host = office.serve();
    await run.asleep("time");
    const until = Number((await run.records()).at(-1)?.until);
    assert.ok(began + hourMs / 2 <= until && until <= Date.now() + (1.25 * hourMs) / 2 + 2);
    await stop(host);
  },

  async "a step that must not repeat is not cut off between its attempts"(office) {
    const { run, job } = await office.ask([step("work", { once: true, retry: { attempts: 2, delayMs: 6500 } })]);
    const host = office.serve();
    await job.fail("work");
    job.openAll();
    await run.ended("completed");
    assert.equal((await job.message("got", "work")).value, "work 2");
    await stop(host);
  },

  async "inside a retried step, only the steps that have failed run again"(office) {
    const { run, job } = await office.ask([
      step("outer", { retry, inner: [step("good", { json: true }), step("bad", { once: true })] }),
    ]);
    job.openAll("bad", "outer");
    const host = office.serve();
    await job.fail("bad");
    await job.fail("outer");
    job.openAll();
    await run.ended("completed");
    await job.message("got", "outer");
    assert.deepEqual(attemptsOf(job), ["outer 1", "good 1", "bad 1", "outer 2", "bad 2"]);
    assert.deepEqual(
      job.all("got").map(({ value, error }) => value ?? error?.replace("Runtime", "")),
      [{ word: "good 1" }, "Error: bad 1", { word: "good 1" }, "bad 2", "outer 2"],
    );
    assert.equal(new Set(job.all("began", "bad").map(({ key }) => key)).size, 1);
    await stop(host);
  },

  async "a step does not try again after a cancel or a question"(office) {
    const cancelled = await office.ask([step("work", { retry })]);
    const asking = await office.ask([step("work", { retry, asks: true, fails: true })]);
    const host = office.serve();
    asking.job.openAll();
    await cancelled.job.message("gate");
    await cancelled.run.cancel();
    await Promise.all([cancelled.run.ended("cancelled"), asking.run.ended("waiting")]);
    for (const { run, job } of [cancelled, asking])
      assert.deepEqual([attemptsOf(job), (await run.records()).filter((record) => record.retry)], [["work 1"], []]);
    await stop(host);
  },
};
