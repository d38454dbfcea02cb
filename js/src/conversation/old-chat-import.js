// A frontend can post a chat that has begun before the app used runlog. The thread is then empty, and its first run
// imports the earlier messages. This file selects those that are safe to import.
import { isEmptyReply, isResult, withoutExtras } from "./posted-message-filters.js";
/** @import { Json } from "../types.js" */

/** The roles that a frontend may write. It may not write instructions, or activities such as a summary. */
const roles = ["user", "assistant", "reasoning", "tool"];

/**
 * Returns the messages that an empty thread imports from a list. Only calls with a result stay, and only results with a
 * call. A host could run a call without a result, and providers reject a result without its call.
 * @param {Json[]} posted
 */
export function oldChatOf(posted) {
  // `withoutExtras` keeps only the fields of AG-UI. The set of JSON texts drops exact duplicates, as the node does.
  const texts = new Set(
    posted.filter(({ role }) => roles.includes(role)).map((message) => JSON.stringify(withoutExtras(message))),
  );
  /** @type {Json[]} */
  const messages = [...texts].map((text) => JSON.parse(text));

  // Pair each result with the newest open call of its id. `paired` gets both objects of each pair.
  const openCallsById = new Map();
  const paired = new Set();
  for (const message of messages) {
    for (const call of message.toolCalls ?? []) openCallsById.set(call.id, call);
    if (!openCallsById.has(message.toolCallId) || !isResult(message)) continue;
    paired.add(message).add(openCallsById.get(message.toolCallId));
    openCallsById.delete(message.toolCallId);
  }

  // Drop the unpaired results and calls, and then the replies of which nothing is left.
  return messages
    .filter((message) => message.role !== "tool" || paired.has(message))
    .map(({ toolCalls, ...message }) => {
      const withResult = toolCalls?.filter((/** @type {Json} */ call) => paired.has(call));
      return withResult?.length ? { ...message, toolCalls: withResult } : message;
    })
    .filter((message) => !isEmptyReply(message));
}
