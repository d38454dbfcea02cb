// How many requests with a quorum the start of a turn needs.
import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { runlog } from "../index.js";
import { startCluster } from "./stage.js";

/** @type {import("./stage.js").Cluster} */
let cluster;
before(async () => (cluster = await startCluster({ single: true })));
after(() => cluster.stop());

/**
 * Returns a client, and the list of its requests.
 * @param {import("node:test").TestContext} t
 */
function watchedClient(t) {
  /** @type {string[]} */
  const requests = [];
  const log = runlog(cluster.urls, {
    fetch(url, init) {
      requests.push(`${init?.method ?? "GET"} ${url}`);
      return fetch(url, init);
    },
  });
  t.after(() => log.close());
  return { log, requests };
}

/** @param {string[]} requests */
const writesOf = (requests) => requests.flatMap((request) => request.match(/^POST .*\/(calls|events)$/)?.[1] ?? []);

/** @param {string} runId */
async function storedFor(runId) {
  const read = async (/** @type {string} */ path) => /** @type {any} */ (await fetch(cluster.urls[0] + path)).json();
  const { records: stored } = await read(`/v1/runs/${runId}/records`);
  const records = stored.flatMap((/** @type {any} */ { event: { event } }) => event.begin ?? event.step ?? []);
  return { records, children: (await read(`/v1/runs?callerRunId=${runId}`)).runs.length };
}

it("defers a child with one write, and children that are deferred together with one request", async (t) => {
  const { log, requests } = watchedClient(t);
  const { runId, done } = await log.record(async (run) => {
    await run.step("first", () => 1);
    requests.length = 0;
    await run.defer("alone", {});
    await Promise.all(["a", "b", "c"].map((name) => run.defer(name, {})));
    return writesOf(requests);
  });
  assert.deepEqual((await done).result, ["calls", "calls"]);
  const records = ["first", "alone", "a", "b", "c"].flatMap((name) => [`${name}#1`, `${name}#1`]);
  assert.deepEqual(await storedFor(runId), { records, children: 4 });
});

it("fails only the step whose deferred child is refused", async (t) => {
  const { runId, done } = await watchedClient(t).log.record(async (run) => {
    const agents = ["good", "x".repeat(300), "good"];
    const outcomes = await Promise.allSettled(agents.map((agent, n) => run.defer(`${n}`, {}, { agent })));
    return outcomes.map(({ status }) => status);
  });
  assert.deepEqual((await done).result, ["fulfilled", "rejected", "fulfilled"]);
  const { records, children } = await storedFor(runId);
  assert.deepEqual([records.sort(), children], [["0#1", "0#1", "1#1", "1#1", "2#1", "2#1"], 2]);
});

it("reads a history with one linearizable read, and on a host with none", async (t) => {
  const { log, requests } = watchedClient(t);
  const freshness = () =>
    requests.splice(0).flatMap((it) => it.match(/\/(?:threads\/|transcript).*(linearizable|minToken)/)?.[1] ?? []);
  const agent = crypto.randomUUID();
  void log.serve(async (run) => (await run.history()).messages.length, { agent, result: true });
  const asked = await log.ask({ messages: [{ id: "u", role: "user", content: "Hi" }] }, { agent });
  assert.equal(await log.result(asked.runId), 1);
  assert.deepEqual(freshness(), ["minToken"]);
  assert.equal((await log.history(asked.threadId)).messages.length, 1);
  assert.deepEqual(freshness(), ["linearizable", "minToken"]);
});

it("reads a history linearizably if the claim is no longer new", async (t) => {
  const { log, requests } = watchedClient(t);
  const agent = crypto.randomUUID();
  void log.serve(
    async (run) => {
      const now = performance.now.bind(performance);
      t.mock.method(performance, "now", () => now() + 1001);
      requests.length = 0;
      await run.history();
      return requests.filter((request) => request.includes("/v1/threads/") && request.includes("linearizable")).length;
    },
    { agent, result: true },
  );
  const asked = await log.ask({ messages: [{ id: "u", role: "user", content: "Hi" }] }, { agent });
  assert.equal(await log.result(asked.runId), 1);
});
