// In the AI SDK, a whole reply is one UI message, even if several runs write it. The log has no such message, but all
// tabs must agree on its id. So that id comes from the user message before it: the reply to "u1" is "u1-answer", unless
// an app has chosen another id. This file derives these ids, and says which reply a run writes.

/**
 * @typedef {Object} Reply the reply that a request of a chat streams
 * @property {string} messageId
 * @property {any[]} parts the parts that earlier runs have added to the reply
 * @property {any[]} [correctionChunks] chunks to stream first, which correct the frontend's copy of the reply
 * @property {boolean} [isUnnamed] whether the stream leaves out `messageId`, so that the SDK keeps the id that it has
 * @property {string} [runId] the run's id in the cluster. It is absent if no run was created, because another tab has
 *   sent the same already, or has continued the chat
 * @property {number} [from] if the user message has reached a run that was working already (through its inbox), the
 *   offset at which the run took it
 * @property {boolean} [isSilent] whether there is nothing to stream, for example because the run has taken this user
 *   message together with the next one, and replies to both at once
 */

/**
 * The id that was chosen for the reply to a UI message. Frontends get these messages, so the id is not a property.
 * @type {WeakMap<object, string>}
 */
export const chosenReplyIds = new WeakMap();

/**
 * Returns the id of the reply to a message: the id that an app has chosen, or else one derived from the message's id.
 * @param {any} [userMessage] a UI message. A reply without a message before it has the id "first-answer"
 */
export const replyIdOf = (userMessage) => chosenReplyIds.get(userMessage) ?? `${userMessage?.id ?? "first"}-answer`;

/**
 * Returns a copy of a user message whose reply has this id.
 * @param {any} userMessage
 * @param {string | undefined} id
 */
export function withReplyId(userMessage, id) {
  const copy = { ...userMessage };
  if (id !== undefined) chosenReplyIds.set(copy, id);
  return copy;
}

/**
 * Returns the reply that a run writes. If the conversation ends with a reply, for example one that has waited for an
 * approval, the run continues that one. Otherwise it begins a new one.
 * @param {string} runId
 * @param {any[]} messages the conversation up to the user message of the run
 * @returns {Reply}
 */
export function replyOf(runId, messages) {
  const last = messages.at(-1);
  return last?.role === "assistant"
    ? { runId, messageId: last.id, parts: last.parts }
    : { runId, messageId: replyIdOf(last), parts: [] };
}
