// Joins the pieces of the message list that a watched chat shows: the history, the reply that streams, and the user
// messages that wait behind it. A message can be in two pieces at once, so each id is added only once.
import { userMessagesOf } from "./chat-view.js";
/** @import { Thread } from "../../types.js" */
/** @import { ChatView } from "./chat-view.js" */
/** @import { Reply } from "../replies/reply-identity.js" */

/**
 * Adds the user messages that wait for their turn, and those that have not reached the log.
 * @param {ChatView} view
 * @param {any[]} messages
 * @param {Thread} thread
 */
export function withQueue(view, messages, { queued }) {
  return concatUnique(messages, [...queued.flatMap(userMessagesOf), ...view.conversation.sender.unsent]);
}

/**
 * Returns two lists of messages as one, with each id once.
 * @param {any[]} messages
 * @param {any[]} later
 */
export function concatUnique(messages, later) {
  const ids = new Set(messages.map(({ id }) => id));
  const all = [...messages];
  for (const message of later) {
    if (!ids.has(message.id)) all.push(message);
    ids.add(message.id);
  }
  return all;
}

/**
 * Adds a placeholder for a reply. Without it, the SDK would put the reply behind the queued user messages.
 * @param {any[]} messages
 * @param {Reply} reply
 */
export const withReplyPlaceholder = (messages, { messageId, parts }) =>
  concatUnique(messages, [{ id: messageId, role: "assistant", parts }]);

/**
 * Returns the user messages at the end of a list, whose replies come later.
 * @param {any[]} messages
 */
export const trailingUserMessages = (messages) =>
  messages.slice(messages.findLastIndex(({ role }) => role === "assistant") + 1);
