// If a run is stopped or its host dies, TanStack AI does not save the unfinished reply. The log still has it, so the
// message store adds it when it loads the thread.
import { readThread } from "../cluster/thread-and-branch-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { withJsonArguments } from "./to-tanstack-messages.js";
/** @import { Client, RunInfo } from "../types.js" */

/**
 * Returns the newest run of a thread that is no longer queued. Its ids include the tenant's prefix.
 * @param {Client} log
 * @param {string} threadId
 * @returns {Promise<RunInfo | undefined>}
 */
export async function newestUnqueuedRun(log, threadId) {
  return (await readThread(log._nodes, log._tenant.inCluster(threadId))).runs[0];
}

/**
 * Returns the assistant and tool messages of a run that was cancelled or lost. User messages are not needed, because
 * TanStack saves them before the run begins.
 * @param {Client} log
 * @param {RunInfo} run
 * @returns {Promise<any[]>} in TanStack's form
 */
export async function unsavedMessages(log, { runId, status }) {
  if (status !== "lost" && status !== "cancelled") return [];
  /** @type {{ messages: any[] }} */
  const { messages } = await log._nodes.json(runPath(runId, "/transcript?consistency=linearizable"));
  return messages
    .filter(({ role }) => role === "assistant" || role === "tool")
    .map((message) => withJsonArguments({ ...message, content: message.content ?? null }));
}
