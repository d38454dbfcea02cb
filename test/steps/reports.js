// What a host stores beside the results of steps: the cause of a failure, progress, tokens, start records and the
// return value.
import assert from "node:assert/strict";
import { until } from "../../js/tests/stage.js";
import { stop } from "./office.js";
import { problemOf } from "./play.js";
import { call, fail, quick, returns, spent, step } from "./program.js";

/**
 * @import { Office } from "./office.js"
 * @import { Cutter } from "./waits/cutter.js"
 */

/**
 * The usage of some model calls, which have this number of input tokens together.
 * @type {(calls: number, inputTokens: number) => object[]}
 */
const usageOf = (calls, inputTokens) => [
  { provider: "p", model: "m", inputTokens, outputTokens: calls, cachedInputTokens: 2 * calls },
];

/**
 * Returns the fields of a usage that the hosts report.
 * @param {any} [holder]
 */
const tokensOf = (holder) =>
  holder?.usage?.map((/** @type {any} */ { provider, model, inputTokens, outputTokens, cachedInputTokens }) => ({
    provider,
    model,
    inputTokens,
    outputTokens,
    cachedInputTokens,
  }));

const twice = { attempts: 2, delayMs: 1 };

/** @type {Record<string, (office: Office, cutter: Cutter) => Promise<void>>} */
export const reports = {
  async "only writers get the cause of a failure"(office) {
    const { run, job } = await office.ask([step("a", { fails: true }), fail]);
    job.openAll();
    const host = office.serve();
    const { lease } = await run.ended("failed");
    const { failure } = /** @type {any} */ ((await run.records()).at(-1));
    assert.match(failure.message, /the program fails/);
    assert.ok(failure.name);
    const events = await run.events();
    assert.deepEqual(
      events.slice(-2).map(({ type }) => type),
      ["RAW", "RUN_ERROR"],
    );
    assert.doesNotMatch(JSON.stringify(events), /the program fails/);
    const tree = await run.read("/steps");
    assert.deepEqual(
      [tree.failure.message, tree.steps[0].status, tree.steps[0].attempts[0].host],
      [failure.message, "failed", lease.holder],
    );
    const [begin, end] = await run.records();
    assert.deepEqual([begin.host, typeof end.tookMs], [lease.holder, "number"]);
    await stop(host);
  },

  async "progress is live and in order, stays after a failure, and is dropped if it is too large"(office) {
    const lengths = [...Array.from({ length: 1200 }, (_, i) => i % 10), 100_000, 1];
    const { run, job } = await office.ask([
      step("a", { progress: lengths }),
      step("b", { progress: [2, 17 << 20, 3], uncaught: true }),
    ]);
    const reported = async () =>
      (await run.events())
        .filter(({ type }) => type === "CUSTOM")
        .map(({ name, value }) => (name === "data-progress" ? value.length : name));
    const host = office.serve();
    await job.message("gate", "a");
    await until("the progress", async () => (await reported()).length >= lengths.length);
    await job.openAll("a").fail("a");
    await run.ended("completed");
    assert.deepEqual(await reported(), [...lengths, 2, 3, "b"]);
    await stop(host);
  },

  async "each model call has its own record, and the end of the run has all"(office) {
    const inner = [step("good", { tokens: 10 }), step("bad", { tokens: 100, fails: true, retry: twice })];
    const { run, job } = await office.ask([step("outer", { tokens: 1000, inner }), step("free")]);
    job.openAll();
    const host = office.serve();
    await run.ended("completed");
    const records = /** @type {any[]} */ (await run.records()).filter(({ usage }) => usage);
    assert.deepEqual(
      records.map((record) => [record.in, tokensOf(record)]).sort(),
      [
        ["outer#1", usageOf(1, 1000)],
        ["outer#1/bad#1", usageOf(1, 100)],
        ["outer#1/bad#1", usageOf(1, 100)],
        ["outer#1/good#1", usageOf(1, 10)],
      ].sort(),
    );
    assert.equal(new Set(records.flatMap(({ modelCall }) => modelCall ?? [])).size, 4);
    assert.deepEqual(tokensOf((await run.events()).at(-1)), usageOf(4, 1210));
    await stop(host);
  },

  async "tokens count in a failed run, and not again in its retry"(office) {
    const { run, job } = await office.ask([step("a", { tokens: 10 }), step("b", { tokens: 100, uncaught: true })]);
    const host = office.serve();
    await job.openAll("b").fail("b");
    assert.deepEqual(tokensOf(await run.ended("failed")), usageOf(2, 110));
    job.openAll();
    assert.deepEqual(tokensOf(await (await run.retry()).ended("completed")), usageOf(1, 100));
    await stop(host);
  },

  async "run.usage adds the children that have ended, and is stored"(office) {
    const below = office.child([step("a", { tokens: 1000 })]);
    const child = office.child([step("a", { tokens: 100 }), call("below", below)]);
    const { run, job } = await office.ask([
      step("a", { tokens: 10 }),
      spent("before"),
      call("child", child),
      spent("after"),
    ]);
    for (const one of [job, child.job, below.job]) one.openAll();
    const host = office.serve();
    assert.deepEqual(tokensOf(await run.ended("completed")), usageOf(1, 10));
    const sums = {
      before: { inputTokens: 10, outputTokens: 1, cachedInputTokens: 2, totalTokens: 11, complete: true, gaps: [] },
      after: { inputTokens: 1110, outputTokens: 3, cachedInputTokens: 6, totalTokens: 1113, complete: true, gaps: [] },
    };
    const records = await run.records();
    for (const [label, sum] of Object.entries(sums)) {
      assert.deepEqual(
        [(await job.message("got", label)).value, records.find(({ step }) => step === `${label}#1`)?.value],
        [sum, sum],
      );
    }
    assert.equal((await run.read("/usage")).withChildren.inputTokens, 1110);
    await stop(host);
  },

  async "tokens count in a cancelled run"(office) {
    const { run, job } = await office.ask([step("a", { tokens: 10 }), step("b")]);
    const host = office.serve();
    await job.openAll("b").message("gate", "b");
    await run.cancel();
    assert.deepEqual(tokensOf(await run.ended("cancelled")), usageOf(1, 10));
    await stop(host);
  },

  async "tokens count in a lost run, and once after a takeover"(office) {
    const program = [step("a", { tokens: 10, fails: true, retry: twice }), step("b"), step("c", { tokens: 100 })];
    const [{ run: lost }, { run: continued }] = [await office.ask([]), await office.ask([])];
    await Promise.all(
      [lost, continued].map(async (run) => {
        const job = run.start(office.host, "dies", program).openAll("b");
        await run.reach(job, "b");
        await run.kill(job, run === lost ? 0 : undefined);
      }),
    );
    assert.deepEqual(tokensOf(await lost.ended("lost")), usageOf(2, 20));
    assert.deepEqual(
      tokensOf(await continued.done(continued.start(office.host, "lives", program).openAll())),
      usageOf(3, 120),
    );
  },

  async "a quick step is one append, and two with repeat: false"(office, cutter) {
    const n = 20;
    const line = cutter.connect(office.prefix, Infinity, () => {});
    const host = office.serve({}, "cut");
    try {
      const writes = [];
      for (const once of [false, true]) {
        const before = line.writes;
        const { run } = await office.ask(Array.from({ length: n }, (_, i) => quick(`s${i}`, { name: "s", once })));
        await run.ended("completed");
        assert.deepEqual(
          (await run.records()).map(({ begin, step }) => begin ?? step),
          Array.from({ length: 2 * n }, (_, i) => `s#${1 + Math.floor(i / 2)}`),
        );
        writes.push(line.writes - before);
      }
      // On a busy machine, a few steps are not quick.
      assert.ok(writes[0] < 2 * n && writes[1] > 2 * n, `${writes} appends`);
    } finally {
      await host.process.kill(host);
    }
  },

  async "a step starts before its start record is stored, unless it has repeat: false"(office, cutter) {
    const { run, job } = await office.ask([step("free", { inner: [step("guarded", { once: true })] })]);
    cutter.connect(office.prefix, 0, () => {});
    const host = office.serve({}, "cut");
    await job.message("began", "free").finally(() => host.process.kill(host));
    assert.deepEqual([job.all("began", "guarded"), await run.records()], [[], []]);
  },

  async "the return value is the result of the run only if the host wants that"(office) {
    const value = { answer: ["\u{1F600}", 1.5, null] };
    const hosts = [office.serve({ agent: "open", result: true }), office.serve()];
    const asked = [
      await office.ask([returns(value)], { agent: "open" }),
      await office.ask([], { agent: "open" }),
      await office.ask([quick("work"), returns(value)]),
    ];
    assert.deepEqual(await Promise.all(asked.map(async ({ run }) => (await run.ended("completed")).result)), [
      value,
      undefined,
      undefined,
    ]);
    await Promise.all(hosts.map(stop));
  },

  async "the question of a child can expect an approval"(office) {
    const asking = office.child([step("ok", { asks: true, needs: "write", expects: "approval" })]);
    const { run } = await office.ask([call("child", asking)]);
    asking.job.openAll();
    const host = office.serve();
    const child = await run.child();
    assert.deepEqual((await child.ended("waiting")).outcome.interrupts[0].metadata, {
      "runlog.needs": "write",
      "runlog.expects": "approval",
    });
    const answer = (/** @type {unknown} */ approved) =>
      office.askIn(child.thread, [], { resume: [{ interruptId: "ok", status: "resolved", payload: { approved } }] });
    assert.equal((await problemOf(answer("false"))).code, "invalid_event");
    await answer(false);
    await run.ended("completed");
    await stop(host);
  },

  async "a question can need write"(office) {
    const { run, job } = await office.ask([step("ok", { asks: true, needs: "write" })]);
    job.openAll();
    const host = office.serve();
    assert.deepEqual((await run.ended("waiting")).outcome.interrupts[0].metadata, { "runlog.needs": "write" });
    await stop(host);
  },
};
