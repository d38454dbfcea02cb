// What a release has responded to reads of its data. Today's nodes must respond the same.
import assert from "node:assert/strict";
import { promptThreads } from "./content.js";

/** @typedef {import("./nodes.js").Node} Node */
/** @typedef {Record<string, string>} Responses the text of each response, by its path */

const lists = [
  "/v1/runs?limit=1000",
  "/v1/threads?limit=1000",
  "/v1/interrupts?limit=1000",
  "/v1/stats?prefix=archived.&since=1",
  "/v1/streams",
  "/v1/schedules",
  "/v1/agents",
  "/v1/cluster/retention",
  "/v1/stream/__ds/subscriptions/worker",
];

/** @param {string} id of a thread, and of its open run */
const readsOfHosts = (id) => [
  `/v1/runs/${id}/transcript?scope=branch&at=1`,
  ...["openai", "responses", "anthropic", "gemini"].flatMap((format) =>
    [5000, 100_000].flatMap((maxChars) => [
      `/v1/threads/${id}/prompt?head=${id}&format=${format}&maxChars=${maxChars}`,
      `/v1/threads/${id}/envelope?head=${id}&at=1&format=${format}&maxChars=${maxChars}`,
    ]),
  ),
];

const readsOfSummary = [
  "/v1/runs/summarized/transcript?scope=branch",
  "/v1/runs/summarized/transcript?scope=branch&aboveChars=20000",
  ...["openai", "responses", "anthropic", "gemini"].map(
    (format) => `/v1/threads/summarized/prompt?head=summarized&maxChars=20000&format=${format}`,
  ),
].map((path) => `${path}&summarized=true&at=2`);

/**
 * Reads all that a node has.
 * @param {Node} node
 */
export async function readResponses(node) {
  const { runs } = await node.get(lists[0]);
  const { threads } = await node.get(lists[1]);
  const paths = [...lists, ...Object.keys(promptThreads).flatMap(readsOfHosts), ...readsOfSummary];
  for (const name of ["orders", "fork", "closed"]) paths.push(`/v1/stream/${name}?offset=-1`);
  for (const { runId } of runs)
    for (const view of ["", "/events", "/records", "/transcript", "/tools"])
      paths.push(`/v1/runs/${encodeURIComponent(runId)}${view}`);
  for (const { threadId } of threads) paths.push(`/v1/threads/${encodeURIComponent(threadId)}`);
  /** @type {Responses} */
  const responses = {};
  for (const path of paths) responses[path] = await node.text("GET", path);
  return responses;
}

/** These responses must keep their bytes. */
const exact = /\/events$|\?offset=/;

/** These fields depend on the time of the read, or on the node's leader. */
const changing = /\.(lease\.expiresInMs|schedules\.\d+\.next|agents\.\d+\.(hosts|oldestReadyMs))$/;

/**
 * Returns the differences between two values. A later release may add fields.
 * @param {any} stored
 * @param {any} now
 * @param {string} at
 * @returns {Array<{ at: string, stored: unknown, now: unknown }>}
 */
function differences(stored, now, at) {
  if (changing.test(at)) return [];
  const isContainer = typeof stored === "object" && stored && typeof now === "object" && now;
  if (!isContainer || stored.length !== now.length) return stored === now ? [] : [{ at, stored, now }];
  return Object.keys(stored).flatMap((name) => differences(stored[name], now[name], `${at}.${name}`));
}

/**
 * What later releases have changed on purpose, in the data of the levels `from` to `to`.
 * older-rules.test.js checks the new results of the threads.
 */
const changes = [
  // Cursors have a letter, so that no client takes them for numbers.
  { from: 3, to: 3, at: /\.cursor$/ },
  // Readers do not get the content of step records.
  { from: 3, to: 5, at: /\.record\/events / },
  // The statistics count archived runs.
  { from: 7, to: 7, at: /^\/v1\/stats/ },
  // Readers get the order and the results of a snapshot.
  { from: 3, to: 15, at: /^\/v1\/(runs\/snapshot-turn\/(transcript|tools)|threads\/snapshot) / },
  // Readers get both messages that have one id.
  { from: 3, to: 16, at: /^\/v1\/threads\/repeated / },
  // So do the hosts of level 16, whose prompt changes. This is the only older run that does not keep its prompt.
  { from: 16, to: 16, at: /^\/v1\/\w+\/repeated\/\w+\?/ },
  // Readers get both calls that have one id.
  { from: 3, to: 17, at: /^\/v1\/threads\/displaced / },
];

/**
 * @param {Node} node
 * @param {Responses} responses
 * @param {number} level of the release that has given them
 */
export async function compareResponses(node, responses, level) {
  const found = [];
  for (const [path, stored] of Object.entries(responses)) {
    const decode = exact.test(path) ? String : JSON.parse;
    found.push(...differences(decode(stored), decode(await node.text("GET", path)), `${path} `));
  }
  const allowed = changes.filter(({ from, to }) => from <= level && level <= to);
  const unexpected = found.filter(({ at }) => !allowed.some((change) => change.at.test(at)));
  assert.deepEqual(unexpected.slice(0, 10), []);
}
