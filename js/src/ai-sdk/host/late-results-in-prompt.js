// A user message that `steer` takes from the inbox can bring the output of a frontend's tool from an earlier turn. The
// loop's prompt was built before that, and has an error for the call. This file puts the output in its place.
import { toModelMessages } from "../messages/to-model-messages.js";
import { noResultText } from "../messages/tool-result-metadata.js";
/** @import { History, Json } from "../../types.js" */

/**
 * Returns the parts of a prompt for some results of a history's calls.
 * @param {History} history
 * @param {Json[]} results AG-UI messages
 * @param {Record<string, any> | undefined} tools
 * @returns {Promise<any[]>}
 */
export async function resultPartsOf({ messages, interrupts }, results, tools) {
  const prompt = await toModelMessages({ messages: [...messages, ...results], interrupts }, { tools });
  return prompt
    .flatMap(({ role, content }) => (role === "tool" ? content : []))
    .filter((part) => results.some(({ toolCallId }) => toolCallId === part.toolCallId));
}

/**
 * Returns a message of the prompt with these parts in place of the errors for calls without a result.
 * @param {any} message
 * @param {any[]} resultParts
 */
export function withLateResults(message, resultParts) {
  if (message.role !== "tool" || resultParts.length === 0) return message;
  const replaced = (/** @type {any} */ part) =>
    (part.output?.value === noResultText && resultParts.find(({ toolCallId }) => toolCallId === part.toolCallId)) ||
    part;
  return { ...message, content: message.content.map(replaced) };
}
