// Several runs can write one reply, and retention deletes ("purges") the oldest runs of a thread. So the log can begin
// with the rest of a reply whose start is gone. This file detects that rest, and removes it if an app has copied the
// whole reply back from the rows of its own table. In the example, u1 is a user message, and a1 is its reply.
import { replyIdOf } from "./reply-identity.js";

/**
 * The id of a reply comes from its user message. That message is purged, so the rest has the default id.
 * @param {any} message
 */
export const isRestOfPurgedReply = (message) => message?.id === replyIdOf();

/**
 * Removes the rest from a conversation that would otherwise have its text twice.
 *
 * For example, the log is `rest` u2 a2, where `rest` is the end of a1. With the copied rows, the conversation is u1 a1
 * `rest` u2 a2 u3. `copied` is what precedes the second logged message: u1 a1. It has a reply, so the result is u1 a1
 * u2 a2 u3.
 * @param {any[]} conversation
 * @param {any[]} logged
 * @param {any[]} rows
 */
export function withoutRestOfReply(conversation, [first, second], rows) {
  if (!isRestOfPurgedReply(first) || rows.some((row) => row?.id === first.id)) return conversation;
  const others = conversation.filter((message) => message !== first);
  const copied = second ? others.slice(0, others.indexOf(second)) : others;
  return copied.some(({ role }) => role === "assistant") ? others : conversation;
}
