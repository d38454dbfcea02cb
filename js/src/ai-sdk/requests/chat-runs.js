// The calls to the cluster with which a chat creates, cancels and inspects its runs. They work with a run's id in the
// cluster, which has the tenant's prefix.
import { askAsAllowed } from "../../client/ask.js";
import { conversationCacheOf } from "../../cluster/conversation-cache.js";
import { runPath } from "../../cluster/api-paths.js";
import { tail } from "../../cluster/tail.js";
/** @import { AskOptions, Client, Init, Nodes } from "../../types.js" */
/** @import { ChatRequest } from "./chat-request-to-run.js" */

/**
 * Creates a run in the thread of the chat, and returns the id that it has in the cluster.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {object} input
 * @param {AskOptions} options
 */
export async function ask(log, { chatId, body, routeOptions, signal }, input, options) {
  const { runId } = await askAsAllowed(
    log,
    { ...input, forwardedProps: body },
    { ...routeOptions, signal, threadId: chatId, onBusy: "reject", ...options },
  );
  return log._tenant.inCluster(runId);
}

/**
 * Cancels a run, and resolves when it has ended.
 * @param {Client} log
 * @param {string} runId
 * @param {AbortSignal} [signal]
 */
export async function cancel(log, runId, signal) {
  await log.cancel(runId, { signal });
  // A tail ends with its run, so read it to its end. The query leaves out the content of attachments.
  for await (const _ of tail(log._nodes, runId, { signal, query: conversationCacheOf(log._nodes).query }));
}

/**
 * Reads one event of a run.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {number} offset
 * @param {Init} [init]
 */
export async function eventAt(nodes, runId, offset, init) {
  const { events } = await nodes.json(runPath(runId, `/events?from=${offset}&limit=1&consistency=linearizable`), init);
  return events[0]?.event;
}
