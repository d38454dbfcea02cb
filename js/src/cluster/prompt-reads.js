// Reads the prompt of a run: the conversation up to its user message, which a node converts for the API of a provider.
import { hasCode } from "../errors.js";
import { warnOnce } from "../warnings.js";
import { addAttachmentsFrom } from "./attachment-cache-prefill.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { firstRunOf } from "./agent-conversation-reads.js";
import { threadPath } from "./api-paths.js";
/** @import { HeldRun, Json, Nodes } from "../types.js" */

/**
 * @typedef {Object} PromptQuery
 * @property {string} format the provider's API
 * @property {number} maxChars
 * @property {string} [model] makes the node also read the step records of earlier runs, which needs more permissions
 * @property {string} [resultsHead] tool calls get only the results that this run has before the offset `resultsAt`
 * @property {number} [resultsAt]
 * @property {string} [leftOut] names the attachments that a placeholder replaces
 * @property {boolean} [allFiles] if false, the prompt has only the kinds of files that OpenAI's Chat Completions takes
 */

/**
 * @typedef {Object} Prompt
 * @property {Json[]} messages
 * @property {string} [system]
 * @property {number} omitted how many messages did not fit
 * @property {string[]} pictures the ids of AG-UI's activity messages whose images the prompt has in a user message
 */

export const mayNotReadStepsWarning =
  "this host may not read the steps of earlier runs, so prompts lack their signatures and keep rejected attachments. Give it write for the whole thread";

/**
 * Returns the prompt, with all attachments.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {PromptQuery} query
 * @param {Json[]} conversation the messages that the caller has. Their attachments are not downloaded
 * @returns {Promise<Prompt>}
 */
export async function readPrompt(nodes, heldRun, query, conversation) {
  const path = promptPath(heldRun, query);
  try {
    const cache = conversationCacheOf(nodes).of(heldRun.threadId);
    const supplyAttachments = (/** @type {unknown} */ response) => addAttachmentsFrom(cache, conversation, response);
    const init = { signal: heldRun.signal, patienceMs: Infinity };
    // The cache completes the response with the messages of the last "prompt" that it has read, and with attachments.
    return await cache.read(path, init, "prompt", conversation && supplyAttachments);
  } catch (error) {
    if (!hasCode(error, "forbidden") || !query.model) throw error;
    warnOnce(mayNotReadStepsWarning);
    return readPrompt(nodes, heldRun, { ...query, model: undefined }, conversation);
  }
}

/**
 * @param {HeldRun} heldRun
 * @param {PromptQuery} query
 */
function promptPath(heldRun, query) {
  // For a retry, the branch ends at the first failed run, which has the user message. If the agent has read a
  // summarized conversation, the prompt must end at the same point as that read.
  const { runId: head = firstRunOf(heldRun), ...view } = heldRun.view ?? {};
  const parameters = { head, allFiles: true, toolErrors: true, ...view, ...query, consistency: "linearizable" };
  const queryString = Object.entries(parameters)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
    .join("&");
  return threadPath(heldRun.threadId, `/prompt?${queryString}`);
}
