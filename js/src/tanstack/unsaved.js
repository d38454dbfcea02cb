import { readThread } from "../history.js";
import { runPath } from "../nodes.js";

/**
 * lastRun returns the newest run of a thread that has had its turn, with the ids of the cluster.
 * @param {import("../client.js").Client} log
 * @param {string} threadId
 * @returns {Promise<import("../../index.js").RunInfo | undefined>}
 */
export async function lastRun(log, threadId) {
  return (await readThread(log._nodes, log._tenant.inCluster(threadId))).runs[0];
}

/**
 * unsavedMessages returns what the log has of a run that was stopped, or that ended without its host. The chat has not
 * saved these messages. It saves the messages of the user before the run begins.
 * @param {import("../client.js").Client} log
 * @param {import("../../index.js").RunInfo} run
 * @returns {Promise<any[]>} in TanStack's form
 */
export async function unsavedMessages(log, { runId, status }) {
  if (status !== "lost" && status !== "cancelled") return [];
  /** @type {{ messages: any[] }} */
  const { messages } = await log._nodes.json(runPath(runId, "/transcript?consistency=linearizable"));
  return messages.filter(({ role }) => role === "assistant" || role === "tool").map((message) => ({ ...message, content: message.content ?? null }));
}
