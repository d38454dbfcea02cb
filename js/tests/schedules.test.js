// Schedules, for a program with a tenant on a secure cluster.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
/** @type {import("../index.js").Runlog} */
let log;

before(async () => {
  cluster = await startCluster({ secure: true, single: true });
  log = runlog(cluster.urls, { fetch: cluster.fetch, access: cluster.root, tenant: "acme" });
});
after(async () => {
  await log.close();
  await cluster.stop();
});

/** @param {string} prefix */
async function listed(prefix) {
  const rows = [];
  for await (const row of log.schedules({ prefix })) rows.push(row);
  return rows;
}

it("gives the runs of a schedule to an agent", async () => {
  await log.schedule("digest", { topic: "sales" }, { cron: "@every 1s", agent: "digest" });
  const { runId, input, scheduledAt } = await new Promise((resolve) => void log.serve(resolve, { agent: "digest" }));
  assert.deepEqual(input, { topic: "sales" });
  assert.equal(runId, `digest/${new Date(scheduledAt).toISOString().replace(/[-:]|\.000/g, "")}`);
  assert.match((await listed("dig"))[0].lastRunId ?? "", /^digest\//);
  await log.unschedule("digest");
  await log.unschedule("digest");
  assert.deepEqual(await listed("dig"), []);
});

it("keeps the next time and a pause at the next start", async () => {
  const first = await log.schedule("a/b", {}, { cron: "@every 24h", paused: true });
  assert.deepEqual([first.scheduleId, first.paused, first.next.length], ["a/b", true, 3]);
  assert.deepEqual(await log.schedule("a/b", {}, { cron: "@every 24h" }), first);
});

it("names mistakes", async () => {
  const wrongly = (/** @type {any[]} */ ...all) => log.schedule(all[0], all[1], all[2]);
  await assert.rejects(wrongly("s", { cron: "@daily" }), /third argument/);
  await assert.rejects(wrongly("s", {}, { cron: "@daily", timeZone: "Europe/Berlin" }), /timeZone/);
  await assert.rejects(wrongly("s", {}, { cron: "@daily", timeoutMs: NaN }), /timeoutMs/);
  await assert.rejects(wrongly("s", {}, { cron: "0 0 30 2 *" }), { code: "bad_request" });
  await assert.rejects(wrongly(undefined, {}, { cron: "@daily" }), /the id/);
});

it("takes a retention for its runs", async () => {
  assert.equal((await log.schedule("brief", {}, { cron: "@daily", retainMs: 0 })).retainMs, 0);
  await log.unschedule("brief");
});

it("takes a retention of Infinity as for ever, like ask and patchRun", async () => {
  /** @type {Array<(retainMs: number) => Promise<{ retainMs?: number } | null>>} */
  const setters = [
    (retainMs) => log.schedule("kept", {}, { cron: "@daily", retainMs }),
    async (retainMs) => log.run((await log.ask({}, { agent: "kept", retainMs })).runId),
    async (retainMs) => log.patchRun((await log.ask({}, { agent: "kept" })).runId, { retainMs }),
  ];
  for (const set of setters) {
    assert.equal((await set(Infinity))?.retainMs, -1);
    for (const value of [NaN, -Infinity]) await assert.rejects(set(value), /retainMs .* Infinity for ever/);
  }
  await log.unschedule("kept");
});
