// Threads that the hosts of earlier releases have written, so that tests can continue them without those releases.
//
// Each file in old-runs is named after the test file that uses it. A number at the end is the level of its hosts.
// `zcat` shows one thread in each line. To make a thread, the package of its release was taken from git, and has run
// the agent of the test on a node of 913d52ed or 5235bda66. The events are those of GET /v1/runs/{runId}/events, with
// the step records of /records at their offsets. Only the folders in stack traces were replaced. Never change the
// events.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { until } from "./stage.js";

/**
 * @typedef {Object} OldThread
 * @property {string} name
 * @property {string} release the commit of its hosts
 * @property {string} threadId
 * @property {OldRun[]} runs the oldest first
 * @property {any} [seen] what the test's own code has seen on those hosts, such as the key of a tool
 *
 * @typedef {Object} OldRun
 * @property {string} runId
 * @property {object[][]} leases the events of each of its hosts
 * @property {boolean} [isLost] the cluster has ended it, because no further host came
 * @property {Array<{ runId: string, input: object }>} [takes] the queued runs that its inbox takes
 *
 * @typedef {{ urls: string[], fetch?: typeof fetch, root?: string }} Cluster
 */

/**
 * Returns the threads of a file, by their names.
 * @param {string} file its name without the ending
 * @returns {Record<string, OldThread>}
 */
export function oldThreads(file) {
  const lines = String(gunzipSync(readFileSync(new URL(`old-runs/${file}.ndjson.gz`, import.meta.url)))).trim();
  const threads = lines.split("\n").map((line) => JSON.parse(line));
  return Object.fromEntries(threads.map((thread) => [thread.name, thread]));
}

/**
 * Writes a thread to a cluster as its hosts did. An open run then has no host. It returns the id of the newest run.
 * @param {Cluster} cluster
 * @param {OldThread} thread
 */
export async function restoreThread(cluster, { threadId, runs }) {
  for (const run of runs) await restoreRun(cluster, threadId, run);
  return runs[runs.length - 1].runId;
}

/**
 * @param {Cluster} cluster
 * @param {string} threadId
 * @param {OldRun} run
 */
async function restoreRun(cluster, threadId, { runId, leases, isLost, takes = [] }) {
  const path = `/v1/runs/${encodeURIComponent(runId)}`;
  const read = () => send(cluster, "GET", `${path}?consistency=linearizable`);
  for (const events of leases) {
    const lease = { runId, threadId, holder: "old", leaseMs: 600_000, started: false };
    const { epoch } = await send(cluster, "POST", "/v1/runs", lease);
    for (const queued of events === leases[0] ? takes : [])
      await send(cluster, "POST", "/v1/runs", { ...queued, threadId, onBusy: "enqueue" });
    for (const batch of batchesOf(events)) await send(cluster, "POST", `${path}/events`, batch, epoch);
    const takeoverMs = isLost && events === leases.at(-1) ? 0 : 600_000;
    if (!(await read()).ended)
      await send(cluster, "DELETE", `${path}/lease?takeoverMs=${takeoverMs}`, undefined, epoch);
  }
  if (isLost) await until("the loss of the old run", async () => (await read()).ended);
}

/**
 * Splits events, because an append can have 1,000 events, and 1 MiB beside its largest one.
 * @param {object[]} events
 */
function* batchesOf(events) {
  let [batch, bytes] = [/** @type {object[]} */ ([]), 0];
  for (const event of events) {
    bytes += Buffer.byteLength(JSON.stringify(event));
    if (batch.push(event) < 1000 && bytes < 1 << 20 && event !== events.at(-1)) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
}

/** @type {(cluster: Cluster, method: string, path: string, body?: object, epoch?: number) => Promise<any>} */
async function send({ urls, fetch = globalThis.fetch, root }, method, path, body, epoch) {
  const headers = { ...(root && { Authorization: `Bearer ${root}` }), ...(epoch && { "Run-Epoch": String(epoch) }) };
  const attempt = () => fetch(urls[0] + path, { method, headers, body: JSON.stringify(body) });
  // A node closes a connection on which it gets no request in time, and a busy test can be that late.
  const response = await attempt().catch(attempt);
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${text}`);
  return JSON.parse(text || "{}");
}
