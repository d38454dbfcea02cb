// The options for jobs. The tests of the cluster have the rules of the queue.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster, until } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

/**
 * @param {import("node:test").TestContext} t
 * @param {import("../index.js").Options} [options]
 */
function client(t, options) {
  const log = runlog(cluster.urls, { leaseMs: 600_000, takeoverMs: 600_000, ...options });
  t.after(() => log.close());
  return log;
}

it("keepWaiting is an option of ask and of a client, but not of record", async (t) => {
  const plain = client(t);
  const patient = client(t, { keepWaiting: true });
  for (const [log, keepWaiting, wanted] of /** @type {const} */ ([
    [plain, undefined, undefined],
    [plain, true, true],
    [patient, undefined, true],
    [patient, false, undefined],
  ])) {
    const asked = await log.ask({}, { agent: "absent", keepWaiting });
    assert.equal((await log.run(asked.runId))?.keepWaiting, wanted);
  }
  assert.equal((await (await patient.record(() => {})).done).status, "completed");
  await assert.rejects(
    plain.record(() => {}, /** @type {any} */ ({ keepWaiting: true })),
    /record has no keepWaiting/,
  );
});

it("a job outlasts the window, also after its host has given it up", async (t) => {
  const log = client(t, { takeoverMs: 1 });
  const release = new AbortController();
  const job = await log.ask({}, { threadId: "job", keepWaiting: true });
  const { done } = await log.record(() => (release.abort(), new Promise(() => {})), {
    runId: job.runId,
    signal: release.signal,
  });
  assert.equal((await done).status, "released");
  const chat = await log.ask({}, { threadId: "chat", agent: "nobody" });
  await until("the end of the chat", async () => (await log.run(chat.runId))?.status === "lost");
  log.serve(() => "done", { prefix: "job", result: true });
  assert.equal(await log.result(job.runId), "done");
});

it("a host gets the highest priority first, and a child inherits the options", async (t) => {
  const log = client(t);
  /** @type {unknown[]} */ const order = [];
  const low = await log.ask({ name: "low" }, { agent: "sorted", priority: "low", keepWaiting: true });
  await log.ask({ name: "usual" }, { agent: "sorted" });
  await log.ask({ name: "high" }, { agent: "sorted", priority: "high" });
  log.serve((run) => run.runId, { agent: "child" });
  log.serve(
    async (run) => {
      await run.step("note", () => void order.push(run.input.name));
      assert.equal(run.scheduledAt, undefined);
      if (run.input.name === "low") return run.call("child", {}, { agent: "child" });
    },
    { agent: "sorted", concurrency: 1, result: true },
  );
  const child = await log.run(/** @type {string} */ (await log.result(low.runId)));
  assert.deepEqual([order, child?.priority, child?.keepWaiting], [["high", "usual", "low"], "low", true]);
});

it("wrong values create no run", async (t) => {
  const log = client(t);
  const wrong = (/** @type {unknown} */ options) => /** @type {any} */ (options);
  assert.throws(() => runlog(cluster.urls, wrong({ keepWaiting: "false" })), /keepWaiting must be true or false/);
  await assert.rejects(
    log.ask({}, wrong({ threadId: "wrong", keepWaiting: "false" })),
    /keepWaiting must be true or false/,
  );
  await assert.rejects(
    log.ask({}, wrong({ threadId: "wrong", priority: 1 })),
    /priority must be "high", "normal" or "low"/,
  );
  assert.deepEqual((await log.thread("wrong")).runs, []);
});
