// run.sleep, and when a host releases a run. A busy machine can need seconds for any request. So a scenario that
// expects a release waits for an hour, and one that waits for its time also passes without a release.
import assert from "node:assert/strict";
import { runlog } from "../../../js/index.js";
import { until } from "../../../js/tests/stage.js";
import { attemptsOf, stop } from "../office.js";
import { changed, inbox, model, nap, parallel, pause, race, step } from "../program.js";

/** @typedef {Record<string, (office: import("../office.js").Office) => Promise<void>>} Scenarios */

export const hourMs = 3_600_000;
/** Long enough for a release. */
const longMs = 7000;

/** @type {Scenarios} */
export const sleeps = {
  async "a sleep never ends early, and a date in the past ends at once"(office) {
    const began = Date.now();
    const date = new Date(began + 1200);
    const { run, job } = await office.ask([
      nap("short", 300),
      nap("date", date),
      nap("past", new Date(1000)),
      nap("zero", 0),
    ]);
    const host = office.serve();
    assert.equal((await run.ended("completed")).epoch, 1);
    const records = await run.records();
    assert.deepEqual(
      records.map(({ begin, step, value }) => begin ?? [step, value]),
      ["short#1", "date#1", "past#1", "zero#1"].flatMap((name) => [name, [name, null]]),
    );
    const times = records.filter(({ begin }) => begin).map((record) => Number(record.until));
    assert.ok(times[0] >= began + 300);
    assert.deepEqual(times.slice(1, 3), [date.getTime(), 1000]);
    await job.message("got", "zero");
    for (const [n, { at }] of job.all("got").entries()) assert.ok(at >= times[n]);
    await stop(host);
  },

  async "a long sleep frees the host, and keeps its place in the thread"(office) {
    const { run } = await office.ask([nap("night", hourMs), step("never")]);
    const next = await office.say(run, "next");
    const other = await office.ask([step("work")]);
    const host = office.serve({ concurrency: 1 });
    other.job.openAll();
    await other.run.ended("completed");
    const { wait, lease, status } = await run.asleep("time");
    const [begin, ...others] = await run.records();
    assert.deepEqual([status, lease.state, begin.begin, others], ["running", "released", "night#1", []]);
    assert.ok(Math.abs(wait.until - Number(begin.until)) < 600_000);
    assert.equal((await run.events()).at(-1).name, "runlog.waiting");
    assert.equal((await next.run.read()).wait.for, "thread");
    await run.cancel();
    await Promise.all([run.ended("cancelled"), next.run.ended("completed")]);
    await stop(host);
  },

  async "a sleep can be longer than the cluster's longest wait"(office) {
    const { run } = await office.ask([nap("years", 20_000 * hourMs)]);
    const host = office.serve();
    assert.ok((await run.asleep("time")).wait.until > Date.now() + 9000 * hourMs);
    await stop(host);
  },

  async "a reader follows a run through its sleep"(office) {
    const { run, job } = await office.ask([model("evening"), nap("night", longMs), model("morning")]);
    job.openAll();
    const host = office.serve();
    const seen = [];
    for await (const { event } of runlog(run.thread.stage.urls).tail(run.id)) seen.push(event);
    await run.ended("completed");
    assert.deepEqual(seen, await run.events());
    assert.deepEqual(
      (await run.messages()).map(({ content }) => content),
      ["Hello", "evening 1.", "morning 1."],
    );
    const begins = (await run.records()).filter(({ begin }) => begin === "night#1");
    assert.equal(begins.length, 1);
    assert.ok((await job.message("got", "night")).at >= Number(begins[0].until));
    await stop(host);
  },

  async "a run sleeps across a change of its code"(office) {
    const before = [step("a"), step("b"), nap("night", longMs), pause("deploy")];
    const after = [
      step("a"),
      changed("early", [step("added")], []),
      step("b"),
      nap("night", hourMs),
      changed("late", [step("new")], [step("old")]),
    ];
    const { run, job } = await office.ask(before, { versions: { after } });
    job.openAll("deploy");
    const host = office.serve();
    await run.recorded("begin", "night#1");
    host.drain(1000);
    await host.message("done");
    const next = office.serve({ version: "after" });
    await run.ended("completed");
    assert.deepEqual(attemptsOf(job), ["a 1", "b 1", "new 1"]);
    await stop(next);
  },

  async "a release never counts as a takeover"(office) {
    const labels = ["a", "b", "c", "d"];
    const { run } = await office.ask(labels.map((label) => inbox(label, hourMs)));
    const host = office.serve({ maxTakeovers: 1 });
    for (const label of labels) {
      await run.recorded("begin", `${label}#1`);
      await run.asleep("message");
      await office.say(run, label);
    }
    assert.equal((await run.ended("completed")).epoch, 5);
    await stop(host);
  },

  async "a run stays with its host while another step runs"(office) {
    const { run, job } = await office.ask([
      parallel([step("work", { inner: [nap("inside", 1200), pause("hold")] })], [pause("start"), nap("night", hourMs)]),
    ]);
    const host = office.serve();
    await job.message("began", "work");
    job.openAll("hold");
    await Promise.all([run.recorded("begin", "night#1"), job.message("gate", "hold")]);
    assert.equal((await run.read()).lease.state, "held");
    job.openAll();
    assert.equal((await run.asleep("time")).epoch, 1);
    assert.ok((await run.records()).some((record) => record.step === "work#1"));
    await stop(host);
  },

  async "the loser of a race does not keep the run open"(office) {
    const timeout = (/** @type {string} */ label) =>
      race(label, [step(`${label} work`)], [nap(`${label} timeout`, hourMs)]);
    const { run, job } = await office.ask([step("outer", { inner: [timeout("inner")] }), timeout("top")]);
    const host = office.serve();
    job.openAll("top work");
    await run.recorded("begin", "top timeout#1");
    job.openAll();
    await run.ended("completed");
    await stop(host);
  },

  async "sleeps that are over at a wake end in the order of their times"(office) {
    const time = Date.now() + 4000;
    const { run } = await office.ask([parallel([nap("late", new Date(time + 1000))], [nap("early", new Date(time))])]);
    const host = office.serve();
    await Promise.all([run.recorded("begin", "late#1"), run.recorded("begin", "early#1")]);
    await stop(host);
    const { ended } = await run.read();
    const isOpen = !ended && !(await run.records()).some((record) => record.step);
    await until("the end of both sleeps", () => Date.now() > time + 1000);
    const next = office.serve();
    await run.ended("completed");
    const results = (await run.records()).flatMap((record) => record.step ?? []); // Go promises no order
    assert.deepEqual(isOpen && next.process.host !== "Go" ? results : results.sort(), ["early#1", "late#1"]);
    await stop(next);
  },

  async "a drain releases a run that only waits inside a step, and the next host keeps the time"(office) {
    const { run, job } = await office.ask([
      step("outer", { inner: [race("first", [nap("night", hourMs)], [inbox("message", hourMs)])] }),
    ]);
    job.openAll();
    const host = office.serve();
    await Promise.all([run.recorded("begin", "outer#1/night#1"), run.recorded("begin", "outer#1/message#1")]);
    host.drain(hourMs);
    assert.equal((await host.message("done")).status, "served");
    const next = office.serve();
    await office.say(run, "wake up");
    await run.ended("completed");
    assert.deepEqual(attemptsOf(job), ["outer 1", "outer 2"]);
    assert.equal((await run.records()).filter(({ begin }) => begin?.includes("/")).length, 2);
    await stop(next);
  },
};
