// Anybody can post to an app's chat route. This file reads the UI messages from such a body, and checks their form.
import { replyIdOf } from "../replies/reply-identity.js";

/** A mistake of the frontend. It becomes an HTTP response with this status and message. */
export class FrontendRequestError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

export const isName = (/** @type {unknown} */ value) => typeof value === "string" && value !== "";

const isValidPart = (/** @type {any} */ part) =>
  isName(part?.type) &&
  (part.type !== "text" || typeof part.text === "string") &&
  (part.type !== "file" || isName(part.url)) &&
  (part.toolCallId === undefined || (isName(part.toolCallId) && isName(part.state)));

export const isMessage = (/** @type {any} */ message) =>
  isName(message?.id) && Array.isArray(message.parts) && message.parts.every(isValidPart);

export const isInstruction = (/** @type {any} */ message) => ["system", "developer"].includes(message?.role);

export const isTurn = (/** @type {any} */ message) => ["user", "assistant"].includes(message?.role);

/**
 * Returns the messages, or throws if one of them is not a valid UI message.
 * @param {any[]} messages that the log will get
 */
export function checked(messages) {
  for (const message of messages) {
    const isValid = isMessage(message) && (isTurn(message) || isInstruction(message));
    if (!isValid)
      throw new FrontendRequestError(
        400,
        `The earlier message with the id ${JSON.stringify(message?.id)} is no UI message.`,
      );
  }
  return messages;
}

/**
 * Returns the messages of a request, each with a usable id. The request has earlier `messages`, which an app can have
 * loaded from its own table, or one new `message`, or both. Two kinds of ids are replaced:
 * - A table can number its rows. A number becomes a string.
 * - By default the SDK saves each reply with the id "". Such a reply gets an id derived from the message before it.
 *
 * For example, the ids 7, "" become "7", "7-answer". The last reply of `messages` can be posted again as `message`.
 * Both copies then get the same id.
 * @param {any} posted
 */
export function messagesOf(posted) {
  const given = [posted?.messages ?? [], posted?.message ?? []].flat();
  /** @type {any[]} */
  const named = [];
  for (const [i, message] of given.entries()) {
    const repeatsRow = posted.message && i === given.length - 1 && given[i - 1]?.id === "";
    if (["number", "bigint"].includes(typeof message?.id)) {
      named.push({ ...message, id: String(message.id) });
    } else if (message?.id === "" && message.role === "assistant") {
      const previous = named[i - 1];
      named.push({ ...message, id: repeatsRow ? previous.id : replyIdOf(previous) });
    } else {
      named.push(message);
    }
  }
  return named;
}
