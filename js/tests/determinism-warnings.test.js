// A host warns once of mistakes that do harm only after a crash.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
before(async () => {
  cluster = await startCluster({ single: true });
  log = runlog(cluster.urls);
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/**
 * Runs an agent twice, and returns the warnings.
 * @param {import("node:test").TestContext} t
 * @param {(run: import("../index.js").RecordContext) => Promise<unknown>} agent
 */
async function warningsOf(t, agent) {
  const warn = t.mock.method(console, "warn", () => {});
  for (let i = 0; i < 2; i++)
    assert.equal((await (await log.record(agent, { threadId: t.name.replaceAll(" ", "-") })).done).error, undefined);
  warn.mock.restore();
  return warn.mock.calls.map((call) => String(call.arguments[0]));
}

it("warns of an interrupt about a call that was not made", async (t) => {
  let made = false;
  assert.deepEqual(
    await warningsOf(t, async (run) => {
      if (!made) await run.step("model", (step) => step.toolCall("made", "refund", {}));
      made = true;
      run.interrupt("q", { toolCallId: "made" });
    }),
    [],
  );
  const warnings = await warningsOf(t, async (run) => run.interrupt("q", { toolCallId: "other" }));
  assert.deepEqual(
    warnings.map((text) => text.includes("the tool call other,")),
    [true],
  );
});

it("warns of a key in a page", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const ask = (/** @type {string} */ access) => runlog(cluster.urls, { access }).ask({}, { agent: "nobody" });
  await ask("rlk_of-a-server");
  Object.assign(globalThis, { document: {} });
  t.after(() => Reflect.deleteProperty(globalThis, "document"));
  await ask("a-ticket");
  assert.equal(warn.mock.callCount(), 0);
  await ask("rlk_of-a-page");
  assert.deepEqual(
    warn.mock.calls.map((call) => String(call.arguments[0]).includes("give the frontend a ticket")),
    [true],
  );
});

it("warns of a step that blocks the event loop, also on a single host", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const host = runlog(cluster.urls, { leaseMs: 1000, takeoverMs: 600_000 });
  const { done } = await host.record((run) =>
    run.step("build", () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000)),
  );
  assert.equal((await done).status, "completed");
  await host.close();
  assert.match(warn.mock.calls.map((call) => call.arguments).join(), /blocked event loop.*worker thread.*leaseMs/);
});

for (const place of ["the agent", "a step"]) {
  it(`warns of a shared name that comes earlier than its record in ${place}, and goes on`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const stop = new AbortController();
    const name = `search in ${place}`;
    /**
     * @type {(work: (search: (query: string) => Promise<unknown>) => Promise<unknown>) => (run:
     *   import("../index.js").RecordContext) => Promise<unknown>}
     */
    const agentOf = (work) => (run) => {
      const job = () => work((query) => run.step(name, () => query));
      return place === "a step" ? run.step("job", job) : job();
    };
    const inRow = agentOf(async (search) => [await search("a"), await search("b"), stop.abort()]);
    const { runId, done } = await log.record(inRow, { signal: stop.signal });
    await done;
    const parallel = agentOf((search) => Promise.all([search("a"), search("b")]));
    const { reordered } = await log.check(parallel, { prefix: runId });
    assert.deepEqual(
      [reordered?.map(({ runId, step }) => [runId, step]), warn.mock.callCount()],
      [place === "a step" ? undefined : [[runId, `${name}#2`]], 0],
    );
    assert.equal((await (await log.record(parallel, { runId, waitMs: 30_000 })).done).status, "completed");
    assert.match(
      warn.mock.calls.map((call) => call.arguments).join(),
      new RegExp(`run ${runId}: The step .*${name}#2 is called earlier`),
    );
  });
}
