// A node keeps only the newest branch of a thread in memory. For the branch of an older run, it reads all runs of the
// thread. So `answerOf` avoids those branches: it asks which run has brought each message, which is the message's
// *origin*. That usually tells where a reply has begun, and whether the reply before it has changed.
import { charsOf } from "../../cluster/json-copy.js";
import { branchPath } from "../../cluster/thread-and-branch-reads.js";
/** @import { Branch, Nodes } from "../../types.js" */

/** @typedef {Map<string, string>} Origins the id of a run, by the id of a message. Any message can be absent */

/** The response repeats the messages with all their attachments, so the origins of a larger page are not read. */
const maxPageChars = 1 << 20;

/**
 * Returns the origins of the messages on the newest page of a branch. It can return none.
 * @param {Nodes} nodes
 * @param {Branch} page
 * @returns {Promise<Origins>}
 */
export async function readOrigins(nodes, page) {
  const { runIds } = page;
  if (runIds.length < 2 || page.messages.length === 0 || charsOf(page.messages) > maxPageChars) return new Map();
  const path = branchPath(runIds[runIds.length - 1], { messages: page.messages.length });
  const { messages, messageRunIds, removals } = await nodes.json(path);
  // If a snapshot has removed messages, the remaining ones do not show what earlier runs have ended with.
  const oldest = runIds.indexOf(messageRunIds[0]);
  if (removals.some((/** @type {{ runId: string }} */ { runId }) => runIds.includes(runId, oldest + 1)))
    return new Map();
  return new Map(messageRunIds.map((/** @type {string} */ runId, /** @type {number} */ i) => [messages[i].id, runId]));
}
