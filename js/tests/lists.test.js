// Results, lists, interrupts and changes, for a program with a tenant on a secure cluster.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, it } from "node:test";
import { promisify } from "node:util";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;
/** @param {import("../index.js").Options} options */
const client = (options) =>
  runlog(cluster.urls, { fetch: cluster.fetch, access: cluster.root, tenant: "acme", takeoverMs: 600_000, ...options });

/** The runs that have failed once. */
const failed = new Set();
before(async () => {
  cluster = await startCluster({ secure: true, single: true });
  log = client({});
  void log.serve(
    async ({ input: { ask, failsOnce, value }, createdBy, retryOf, threadId, interrupt }) => {
      if (ask) interrupt("refund", ask);
      if (failsOnce && !failed.has(threadId)) throw (failed.add(threadId), new Error("the first time"));
      return value ?? { sub: createdBy?.sub, retryOf };
    },
    { result: true },
  );
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/**
 * @template T
 * @param {AsyncIterable<T>} rows
 */
async function all(rows) {
  const list = [];
  for await (const row of rows) list.push(row);
  return list;
}

/**
 * @param {Record<string, unknown>} input
 * @param {import("../index.js").AskOptions} [options]
 */
const answered = async (input, options) => log.result((await log.ask(input, options)).runId);

it("a client gets what the agent returns, only if the host wants that", async () => {
  for (const value of [0, "", false, [{ a: "€" }]]) assert.deepEqual(await answered({ value }), value);
  const { runId } = await log.record((run) => run.step("secret", () => 42));
  await assert.rejects(log.result(runId), { code: "result_dropped" });
  await assert.rejects(log.result("unknown"), { code: "run_not_found" });
});

it("node:http trusts NODE_EXTRA_CA_CERTS", async () => {
  const program = `import { runlog } from ${JSON.stringify(import.meta.resolve("../index.js"))};
    console.log(await runlog(process.argv[1], { access: process.argv[2] }).run("unknown"));`;
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: cluster.ca, NO_COLOR: "1" };
  assert.equal(
    (
      await promisify(execFile)(
        process.execPath,
        ["--input-type=module", "-e", program, cluster.urls[0], cluster.root],
        { env },
      )
    ).stdout,
    "null\n",
  );
});

it("two retries make one run, whose agent sees who has created the first one", async () => {
  const page = client({ access: await log.ticket([{ may: ["read", "create"], thread: "again" }], { sub: "ann" }) });
  const { runId } = await page.ask({ failsOnce: true }, { threadId: "again" });
  await assert.rejects(
    page.result(runId),
    (/** @type {any} */ { code, problem }) => code === "not_completed" && problem.run.status === "failed",
  );
  const [next, same] = await Promise.all([log.retry(runId), log.retry(runId)]);
  assert.deepEqual(
    [next.threadId, same, await page.result(next.runId)],
    ["again", next, { sub: "ann", retryOf: runId }],
  );
  await assert.rejects(log.retry(next.runId), { code: "not_retryable" });
});

it("interrupts are listed, and a frontend cannot decide on one that needs write", async () => {
  await assert.rejects(answered({ ask: { needs: "write" } }, { threadId: "ask-1" }), /status waiting/);
  await assert.rejects(
    answered({ ask: { expiresAt: "2020-01-01T01:00:00+01:00" } }, { threadId: "ask-2" }),
    /status waiting/,
  );
  await assert.rejects(answered({ ask: { needs: "read" } }, { threadId: "ask-3" }), /status failed/);
  const threadsWith = async (/** @type {any} */ status) =>
    (await all(log.interrupts({ prefix: "ask-", status }))).map(({ threadId }) => threadId);
  assert.deepEqual([await threadsWith(undefined), await threadsWith("expired")], [["ask-1"], ["ask-2"]]);
  const page = client({ access: await log.ticket([{ may: ["read", "create"], thread: "ask-1" }]) });
  const yes = { resume: [{ interruptId: "refund", status: "resolved", payload: true }] };
  await assert.rejects(page.ask(yes, { threadId: "ask-1" }), { code: "forbidden" });
  await answered(yes, { threadId: "ask-1" });
  assert.deepEqual([await threadsWith(undefined), await threadsWith("resolved")], [[], ["ask-1"]]);
});

it("with outcomes, a listed interrupt says what has become of its call", async () => {
  const threadId = "outcome-1";
  const ask = async (/** @type {import("../index.js").RecordContext} */ run) => {
    await run.step("model", (step) => step.toolCall("c1", "refund", {}));
    run.interrupt("c1", { toolCallId: "c1", expects: "approval" });
  };
  const listed = async (/** @type {object} */ options) =>
    (await all(log.interrupts({ threadId, ...options }))).map((one) => [one.callOutcome, one.resultRunId]);
  await (
    await log.record(ask, { threadId })
  ).done;
  assert.deepEqual(await listed({}), [[undefined, undefined]]);
  assert.deepEqual(await listed({ outcomes: true }), [["waiting", undefined]]);
  const input = { resume: [{ interruptId: "c1", status: "resolved", payload: { approved: true } }] };
  await (
    await log.record((run) => run.tool("c1", () => "paid"), { threadId, runId: "paying", input })
  ).done;
  assert.deepEqual(await listed({ outcomes: true, status: "resolved" }), [["succeeded", "paying"]]);
  await assert.rejects(listed({ outcomes: "false" }), /outcomes/);
});

it("lists follow their cursors, and filter by metadata and duration", async () => {
  const ids = Array.from({ length: 105 }, (_, i) => `many-${i}`);
  for (const [i, id] of ids.entries())
    await log.ask({}, { runId: id, threadId: id, agent: "nobody", metadata: { "a&b": "x y", even: i % 2 === 0 } });
  await client({ tenant: "other" }).ask({}, { threadId: "many-0", agent: "nobody", metadata: { "a&b": "x y" } });
  assert.deepEqual(
    (await all(log.runs({ metadata: { "a&b": "x y" } }))).map(({ runId }) => runId).sort(),
    ids.toSorted(),
  );
  assert.equal((await all(log.runs({ metadata: { even: false }, agent: "nobody" }))).length, 52);
  await log.cancel((await log.ask({}, { runId: "timed", threadId: "timed", agent: "nobody" })).runId);
  const { startedAt, endedAt } = /** @type {any} */ (await log.run("timed"));
  const lasting = async (/** @type {number} */ minDurationMs) =>
    (await all(log.runs({ threadId: "timed", minDurationMs }))).length;
  assert.deepEqual([await lasting(endedAt - startedAt), await lasting(endedAt - startedAt + 1)], [1, 0]);
  assert.deepEqual(
    (await all(log.threads({ prefix: "many-" }))).map(({ threadId, activeRuns }) => `${threadId} ${activeRuns}`).sort(),
    ids.map((id) => `${id} ${id}`).sort(),
  );
  assert.deepEqual(await all(log.threads({ until: new Date(1000) })), []);
  await assert.rejects(all(log.threads({ metadata: { user: /** @type {any} */ (undefined) } })), TypeError);
});

it("a thread is patched and deleted", async () => {
  await answered({}, { threadId: "titled" });
  await log.patchThread("titled", { metadata: { title: "Refund", pinned: true } });
  assert.deepEqual(await log.patchThread("titled", { metadata: { title: null, votes: 2 } }), {
    threadId: "titled",
    metadata: { pinned: true, votes: 2 },
  });
  const pinned = async () =>
    (await all(log.threads({ metadata: { pinned: true, votes: 2 } }))).map(({ threadId }) => threadId);
  assert.deepEqual(await pinned(), ["titled"]);
  await log.deleteThread("titled");
  assert.deepEqual(await pinned(), []);
  await assert.rejects(log.patchThread("titled", { metadata: {} }), { code: "thread_not_found" });
});

it("changes are those of the tenant, and continue at an offset", async () => {
  await client({ tenant: "other" }).ask({}, { runId: "followed" });
  /** @param {number} [from] */
  async function untilEnd(from) {
    const seen = [];
    for await (const change of log.changes({ from })) {
      if (change.runId.endsWith("followed") && seen.push(change) && change.change === "ended") break;
    }
    return seen;
  }
  const [seen] = await Promise.all([untilEnd(), answered({}, { runId: "followed" })]);
  assert.deepEqual(
    seen.map(({ runId, change }) => `${runId} ${change}`),
    ["followed created", "followed acquired", "followed ended"],
  );
  assert.deepEqual(await untilEnd(seen[0].offset + 1), seen.slice(1));
});

it("sync lists a user's runs and follows them without a gap, with a filter and with a grant", async () => {
  const ended = async (/** @type {string} */ threadId) => {
    const { runId } = await log.ask({}, { threadId });
    await log.result(runId);
    return runId;
  };
  const old = await ended("user-7/old");
  const page = client({ access: await log.ticket([{ may: ["read"], prefix: "user-7/" }]) });
  const readers = [log.sync({ threadPrefix: "user-7/", from: null }), page.sync({ from: "9000000000" })];
  /**
   * Both readers must yield the same.
   * @param {string} last
   */
  const upTo = async (last) => {
    const [items, others] = await Promise.all(
      readers.map(async (reader) => {
        const all = [];
        do all.push(/** @type {import("../index.js").SyncItem} */ ((await reader.next()).value));
        while (all.at(-1)?.change !== last);
        return all;
      }),
    );
    assert.deepEqual(others, items);
    return items;
  };
  assert.deepEqual(
    (await upTo("listed")).map(({ change, runId, next }) => [change, runId, next]),
    [
      ["reset", undefined, undefined],
      ["listed", old, undefined],
    ],
  );
  const meanwhile = await ended("user-7/new");
  const [{ next: from }] = await upTo("synced");
  assert.equal((await upTo("ended")).at(-1)?.runId, meanwhile);

  assert.equal((await log.patchRun(old, { metadata: { score: 1 }, retainMs: -1 })).retainMs, -1);
  assert.equal((await log.patchRun(old, { retainMs: null })).retainMs, undefined);
  await assert.rejects(log.patchRun(old, { retainMs: NaN }), /Infinity for ever/);
  await log.patchThread("user-7/old", { metadata: { title: "Old" } });
  await log.deleteThread("user-7/old");
  await ended("user-8/chat");
  const items = await upTo("progress");
  assert.deepEqual(
    items.map(({ change }) => change),
    ["updated", "updated", "threadUpdated", "deleted", "progress"],
  );
  assert.ok(Number(items[4].next) > Number(items[3].next));

  const last = await ended("user-7/last");
  for (const edits of [false, true]) {
    const ofOld = [];
    for await (const { runId, status } of log.changes({ from, threadPrefix: "user-7/", edits })) {
      if (runId === last) break;
      if (runId !== meanwhile) ofOld.push(status);
    }
    assert.deepEqual(ofOld, Array(edits ? 4 : 0).fill(undefined));
  }
  assert.equal((await log.stats({ threadPrefix: "user-7/" })).runs.completed, 2);
  await assert.rejects(
    client({ access: await log.ticket([{ may: ["read"], thread: "user-7/new" }]) })
      .sync()
      .next(),
    { code: "forbidden" },
  );
  await assert.rejects(log.sync({ from: "tail" }).next(), /a saved `next`/);
});

it("statistics have intervals and groups, with the ids of the program", async () => {
  const ofTenant = client({ tenant: "counted" });
  class CardDeclined extends Error {}
  const metadata = { customer: "ana" };
  const { runId, done } = await ofTenant.record(
    async (run) => {
      await run.defer("save", {}, { agent: "nobody" });
      await run.step("order", () => run.step("charge", () => Promise.reject(new CardDeclined("no"))));
    },
    { metadata },
  );
  await done;
  const { groups, intervals } = await ofTenant.stats({ by: "cause", interval: "hour", timeZone: "Asia/Kolkata" });
  assert.deepEqual(
    groups?.map(({ value, exception, example }) => [value, exception, example?.runId, example?.step]),
    [["agent_failed", "CardDeclined", runId, "order#1/charge#1"]],
  );
  assert.equal(new Date(intervals?.[0].start ?? 0).getUTCMinutes(), 30);
  for (const inheritMetadata of [false, true, undefined]) {
    const { runs } = await ofTenant.stats({ metadata, inheritMetadata });
    assert.equal(
      Object.values(runs).reduce((a, b) => a + b),
      inheritMetadata === false ? 1 : 2,
    );
  }
});

it("threads are listed without those of children", async () => {
  const { done } = await log.record((run) => run.defer("save", {}, { agent: "nobody" }), { threadId: "family" });
  await done;
  assert.equal((await all(log.threads({ prefix: "family" }))).length, 2);
  assert.deepEqual(
    (await all(log.threads({ prefix: "family", children: false }))).map(({ threadId }) => threadId),
    ["family"],
  );
});

it("a forced retry names the runs that it passes", async () => {
  const order = await log.ask({ failsOnce: true }, { threadId: "passing" });
  await assert.rejects(log.result(order.runId), { code: "not_completed" });
  await answered({ value: "ignored" }, { threadId: "passing", runId: "webhook" });
  const { runId, passedRunIds } = await log.retry(order.runId, { force: true });
  assert.deepEqual([passedRunIds, await log.result(runId)], [["webhook"], { retryOf: order.runId }]);
});

it("a retry names the failures that it keeps, and retryKept tries them again", async () => {
  /** @param {string} threadId */
  async function failedRun(threadId) {
    const { runId, done } = await log.record(
      async (run) => {
        const polled = run.sleep("pause", 1).then(() => run.step("poll", () => "pending"));
        const pay = () => polled.then(() => Promise.reject(new Error("down")));
        const payments = [run.step("rent", pay), run.step("fee", pay)];
        await Promise.allSettled(payments);
        await payments[0];
      },
      { threadId },
    );
    await done;
    return runId;
  }
  assert.deepEqual((await log.retry(await failedRun("keeps"))).keptFailures, { names: ["fee#1"], omitted: 0 });
  assert.equal((await log.retry(await failedRun("repeats"), { retryKept: true })).keptFailures, undefined);
});
