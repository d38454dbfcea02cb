// Finds messages and turns in a list of AG-UI messages. A turn is a user message and its reply, which is all messages
// up to the next user message.
/** @import { Json } from "../types.js" */

export const isUser = (/** @type {Json} */ { role }) => role === "user";

export const hasMessage = (/** @type {Json[]} */ messages, /** @type {unknown} */ id) =>
  messages.some((message) => message.id === id);

/** Returns the last user message and all messages after it. */
export const lastTurnOf = (/** @type {Json[]} */ messages) =>
  messages.some(isUser) ? messages.slice(messages.findLastIndex(isUser)) : [];

/**
 * Returns the reply to a user message, and the index after it. It returns undefined if that message is missing.
 * @param {Json[]} messages
 * @param {Json} userMessage
 */
export function turnIn(messages, userMessage) {
  const at = messages.findIndex(({ id }) => id === userMessage.id);
  const nextTurnAt = messages.findIndex((message, i) => i > at && isUser(message));
  const end = nextTurnAt < 0 ? messages.length : nextTurnAt;
  return at < 0 ? undefined : { reply: messages.slice(at + 1, end), end };
}
