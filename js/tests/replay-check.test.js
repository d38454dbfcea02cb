// `check` tries new code on the records of open runs.
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { defineAgent, runlog } from "../index.js";
import { testCluster } from "../testing.js";
import { provideBinary } from "./stage.js";

/** @typedef {import("../testing.js").Agent} Agent */

/** @type {import("../testing.js").TestCluster} */
let cluster;
let functions = 0;
const work = () => void functions++;

/**
 * Returns one version of an agent.
 * @param {Agent} first is its code after the order
 * @returns {Agent}
 */
const shop = (first) => async (run) => {
  assert.equal(await run.step("order", () => run.input.dish), run.messages[0].content);
  await first(run);
  await run.sleep("bake", 8 * 3_600_000);
  await run.step("deliver", work);
};
const old = shop((run) => run.step("charge", work));
const runIds = ["a:1", "a:2", "b:1"];
const states = () =>
  Promise.all(runIds.map((runId) => cluster.log.run(runId).then((run) => [run?.status, run?.epoch, run?.tail])));

before(async () => {
  provideBinary();
  cluster = await testCluster();
  const host = runlog(cluster.url);
  for (const runId of runIds)
    await cluster.log.ask(
      { dish: runId, messages: [{ id: "q", role: "user", content: runId }] },
      { runId, threadId: runId, agent: "shop" },
    );
  void host.serve(old, { agent: "shop" });
  await cluster.skip(0);
  await host.drain();
  await cluster.log.ask({}, { agent: "other" });
  functions = 0;
});
after(() => cluster.stop());

describe("check", { concurrency: true }, () => {
  /** @param {Agent} agent */
  const divergedOf = async (agent, options = {}) => {
    const before = await states();
    const { checked, diverged } = await cluster.log.check(agent, { agent: "shop", ...options });
    assert.deepEqual([await states(), functions], [before, 0], "it writes nothing, and calls no function");
    return { checked, diverged, steps: diverged.map(({ runId, step }) => `${runId} ${step}`) };
  };

  it("accepts the same code, a new last step, and a step behind changed", async () => {
    const guarded = shop(
      async (run) => ((await run.changed("stock")) && (await run.step("stock", work)), run.step("charge", work)),
    );
    for (const agent of [
      old,
      guarded,
      /** @type {Agent} */ (async (run) => (await old(run), run.step("thank", work))),
    ]) {
      assert.deepEqual(await divergedOf(agent), { checked: 3, diverged: [], steps: [] });
    }
  });

  for (const [name, agent] of Object.entries({
    renamed: shop((run) => run.step("pay", work)),
    removed: shop(() => {}),
    "after a new one": shop(async (run) => (await run.step("stock", work), run.step("charge", work))),
    "after the agent's end": /** @type {Agent} */ ((run) => run.step("order", work)),
  })) {
    it(`finds a step that is ${name}`, async () => {
      const { steps, diverged } = await divergedOf(agent);
      assert.deepEqual(
        steps,
        runIds.map((runId) => `${runId} charge#1`),
      );
      assert.match(diverged[0].message, /earlier host has called the step charge#1/);
    });
  }

  it("finds code that throws on an old result", async () => {
    const { steps, diverged } = await divergedOf(
      shop((run) => (run.runId === "a:2" ? assert.fail("no price") : run.step("charge", work))),
    );
    assert.deepEqual(steps, ["a:2 charge#1"]);
    assert.match(diverged[0].message, /throws before it calls the step charge#1.*no price/);
  });

  it("selects runs", async () => {
    const counts = await Promise.all(
      [{ prefix: "a:" }, { max: 1 }, { agent: "other" }, { agent: undefined }].map((options) =>
        divergedOf(old, options),
      ),
    );
    assert.deepEqual(
      counts.map(({ checked }) => checked),
      [2, 1, 0, 0],
    );
  });

  it("does not count a run without steps as checked", async () => {
    const { checked, skipped } = await cluster.log.check(old, { agent: "other" });
    assert.deepEqual({ checked, skipped }, { checked: 0, skipped: 1 });
  });

  it("stops at its signal", () =>
    assert.rejects(
      cluster.log.check(
        shop(() => new Promise(() => {})),
        { agent: "shop", signal: AbortSignal.timeout(50) },
      ),
      { name: "TimeoutError" },
    ));
});

it("gives a declared agent its inputs after a decision", async () => {
  const agent = defineAgent("refunds");
  const host = runlog(cluster.url);
  const threadId = "refund";
  /** @type {Agent} */
  const refund = async (run) =>
    run.input.resume ? run.sleep(`${run.input.order} ${run.firstInput.order}`, 3_600_000) : run.interrupt("ok");
  void host.serve(refund, { agent });
  await assert.rejects(host.result((await host.ask({ order: 7 }, { threadId, agent: agent.name })).runId), {
    code: "not_completed",
  });
  await host.ask({ resume: [{ interruptId: "ok", status: "resolved" }] }, { threadId });
  await cluster.skip(0);
  await host.drain();
  assert.deepEqual(await cluster.log.check(refund, { agent }), { checked: 1, diverged: [], leftOut: 4 });
});

it("counts the runs that it leaves out, and warns if that is all of them", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const log = runlog(cluster.url, { tenant: "a" });
  const leftOut = async (options = {}) => (await log.check(old, options)).leftOut;
  assert.deepEqual(
    [
      await leftOut({ agent: "shop" }),
      await leftOut({ agent: "shop", max: 1 }),
      await leftOut({ agent: "shop", prefix: "1" }),
    ],
    [undefined, 1, 1],
  );
  assert.equal(warn.mock.callCount(), 0);
  assert.equal(await leftOut(), 2);
  assert.match(warn.mock.calls[0].arguments[0], /all 2 open runs.*"shop"/);
});
