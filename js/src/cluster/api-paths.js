// Builds the paths of runs and threads in the HTTP API. `rest` is what follows the id: a subpath, a query, or both.
// The file also has the simplest request, `readRun`.
/** @import { Nodes, Init } from "./nodes.js" */

/** @param {string} runId */
export const runPath = (runId, rest = "") => `/v1/runs/${encodeURIComponent(runId)}${rest}`;

/** @param {string} threadId */
export const threadPath = (threadId, rest = "") => `/v1/threads/${encodeURIComponent(threadId)}${rest}`;

/**
 * Returns the present state of a run.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {Init} [init]
 */
export const readRun = (nodes, runId, init) => nodes.json(runPath(runId, "?consistency=linearizable"), init);

/**
 * Returns the parameter with which a read sees all that an earlier response has seen. Unlike a linearizable read, which
 * is the default, it needs no round trip between the nodes.
 * @param {string | undefined} token of that response
 */
export const freshnessOf = (token) => (token ? `minToken=${encodeURIComponent(token)}` : "consistency=linearizable");
