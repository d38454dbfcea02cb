// A cluster for a test, and what a skip of its time makes due.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, it } from "node:test";
import { promisify } from "node:util";
import { testCluster } from "../testing.js";
import { provideBinary, until } from "./stage.js";

provideBinary();

const hour = 3_600_000;

/**
 * Returns a cluster that ends with a test.
 * @param {import("node:test").TestContext} t
 * @param {import("../testing.js").Agent} [agent] executes its runs
 */
async function clusterOf(t, agent) {
  const cluster = await testCluster();
  t.after(cluster.stop);
  if (agent) void cluster.log.serve(agent, { result: true, onEnd() {} });
  return cluster;
}

/**
 * @param {string} code uses testCluster in another process
 * @param {Record<string, string>} [env]
 */
const inProcess = (code, env) =>
  promisify(execFile)(
    process.execPath,
    [
      "--input-type=module",
      "-e",
      `import { testCluster } from "${new URL("../testing.js", import.meta.url)}"; ${code}`,
    ],
    { env: { ...process.env, ...env } },
  );

describe("a skip", { concurrency: 3 }, () => {
  it("jumps with a warning if a step does not end", async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const { log, skip } = await clusterOf(t, (run) => run.step("endless", () => new Promise(() => {})));
    const { runId } = await log.ask({}, { timeoutMs: hour });
    await until("the claim", async () => (await log.run(runId))?.lease?.state === "held");
    await skip(2 * hour);
    assert.ok(warn.mock.calls.some((call) => call.arguments[0].includes(`still works on run ${runId}`)));
    await assert.rejects(log.result(runId), { code: "not_completed" });
  });

  it("ends sleeps and delays between attempts, each at its time", async (t) => {
    /** @type {string[]} */
    const done = [];
    const { log, skip } = await clusterOf(t, async (run) => {
      await run.sleep("bake", 8 * hour);
      await run.step("deliver", ({ attempt }) => (done.push(`attempt ${attempt}`), assert.equal(attempt, 2)), {
        retry: { attempts: 2, delayMs: 60_000 },
      });
      await run.sleep("short", 4000); // the host keeps this wait
      return "delivered";
    });
    const { runId } = await log.ask({});
    await skip(7 * hour);
    await skip(0);
    assert.deepEqual(done, []);
    await skip(hour);
    await skip(0);
    assert.deepEqual(done, ["attempt 1"]);
    await skip(2 * 60_000);
    await skip(4000);
    await skip(0);
    assert.equal((await log.run(runId))?.result, "delivered");
  });

  it("ends the sleep of a run of record", async (t) => {
    const { log, skip } = await clusterOf(t);
    const { done } = await log.record(async (run) => {
      await run.step("knead", () => {});
      await run.sleep("bake", 8 * hour);
    });
    await skip(8 * hour);
    assert.equal((await done).status, "completed");
  });

  it("starts delayed runs, and ends runs at their timeout", async (t) => {
    const { log, skip } = await clusterOf(t, (run) => (run.input.sleeps ? run.sleep("long", 9 * hour) : "started"));
    await skip(24 * hour); // later times keep their distance
    const delayed = await log.ask({}, { startAt: new Date(Date.now() + hour) });
    const slow = await log.ask({ sleeps: true }, { timeoutMs: hour });
    await skip(hour / 2);
    assert.deepEqual(
      [(await log.run(delayed.runId))?.status, (await log.run(slow.runId))?.status],
      ["running", "running"],
    );
    await skip(hour);
    assert.equal(await log.result(delayed.runId), "started");
    await assert.rejects(
      log.result(slow.runId),
      (/** @type {any} */ error) => error.problem.run.error.code === "run_timeout",
    );
  });

  it("lets an interrupt expire, also one from after a skip", async (t) => {
    const { log, skip } = await clusterOf(t, async (run) => {
      await run.sleep("short", 4000);
      await run.step("ask", () => run.interrupt("ok", { expiresAt: new Date(Date.now() + hour) }));
    });
    const { threadId } = await log.ask({});
    const status = async () => (await log.thread(threadId)).interrupts[0]?.status;
    await skip(5 * hour);
    await skip(hour / 2);
    assert.equal(await status(), "pending");
    await skip(hour);
    assert.equal(await status(), "expired");
  });

  it("refuses what is no duration", async (t) => {
    const { skip } = await clusterOf(t);
    for (const ms of [-1, NaN, "8h", undefined])
      await assert.rejects(skip(/** @type {any} */ (ms)), /argument of skip/);
  });
});

describe("testCluster", { concurrency: 2 }, () => {
  it("ends with its process", async () => {
    const { stdout } = await inProcess("console.log((await testCluster()).url);");
    assert.match(stdout, /^http:\/\/127\.0\.0\.1:\d+\n$/);
    await until("the end of the node", () =>
      fetch(`${stdout.trim()}/readyz`).then(
        () => false,
        () => true,
      ),
    );
  });

  it("says how to get the program", () =>
    assert.rejects(
      inProcess("await testCluster();", { RUNLOG_BINARY: "", PATH: "" }),
      /cannot start runlog[^@]*RUNLOG_BINARY[^@]*make build/,
    ));
});
