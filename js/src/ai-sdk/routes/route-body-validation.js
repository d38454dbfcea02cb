// Validates the body that a frontend has posted to an app's chat route. The route uses its own key, which the cluster
// trusts. So the limits that the cluster would apply to a frontend's ticket are applied here: only with the option
// `trusted` may the sender write system messages and replies, or decide on restricted interrupts.
//
// The body is `{ id, messages }`, or `{ id, messages, message }` with the last message apart. That is a user message,
// or a reply that the frontend posts again with approvals or tool outputs. With the option `fromTable`, the app has put
// the rows of its own table into `messages`. In the example, u1 is a user message, and a1 is its reply.
import { isRestricted } from "../../conversation/interrupts-and-decisions.js";
import { sameCall } from "../requests/frontend-decisions.js";
import { FrontendRequestError, isName, isMessage, isInstruction, isTurn, messagesOf } from "./posted-ui-messages.js";
import { withReplyId } from "../replies/reply-identity.js";
/** @import { ChatResponseOptions } from "../../../ai-sdk.js" */
/** @import { Thread } from "../../types.js" */

/**
 * @typedef {Object} Post the messages of a body, split at the first copy of the last one. For example, the table has
 *   u1 a1 u2 a2 u3 a3, and the user edits u2. The app posts those rows, followed by the new u2
 * @property {any[]} all
 * @property {any[]} earlier u1 a1
 * @property {any} last the new u2
 * @property {any[]} later a2 u3 a3. For a new message, it is empty
 * @property {unknown} hasSeparateLast truthy if the last message came in the field `message`
 */

/**
 * @param {any} posted
 * @param {ChatResponseOptions} options
 * @returns {Post}
 */
export function readPost(posted, { answerId, trusted, fromTable, fromPage }) {
  if (fromPage && (fromTable || posted?.message)) {
    throw new TypeError(
      `runlog: fromPage needs the frontend's whole list as messages, so it cannot be used with ${fromTable ? "fromTable" : "message"}`,
    );
  }
  // Only the app knows whether a message that the list lacks was replaced.
  if (Array.isArray(posted?.messages) && !fromPage && !fromTable) {
    throw new TypeError(
      "runlog: chatResponse needs to know where messages come from. Pass fromPage: true for the frontend's list, or fromTable: true for the rows of your table",
    );
  }
  const all = messagesOf(posted).filter((message) => trusted || !isInstruction(message));
  if (!isName(posted?.id) || !isTurn(all.at(-1)) || !isMessage(all.at(-1))) {
    throw new FrontendRequestError(
      400,
      "The request needs an id, and UI messages that end with one of the user or the assistant.",
    );
  }
  const last = withReplyId(all.at(-1), answerId);
  const firstCopy = all.findIndex((message) => message?.id === last.id);
  const earlier = all.slice(0, firstCopy);
  const later = all.slice(earlier.length + 1).filter((message) => message?.id !== last.id);
  return { all, earlier, last, later, hasSeparateLast: posted.message };
}

/**
 * Throws if the last message reuses an id, or if it has a decision that the sender may not make.
 * @param {Post} post
 * @param {any[]} logged the UI messages that are built from the log
 * @param {Thread} thread
 * @param {boolean | undefined} trusted
 */
export function checkAgainstLog({ all, last }, logged, thread, trusted) {
  if ([...logged, ...all].some((message) => message?.id === last.id && message.role !== last.role))
    throw new FrontendRequestError(400, "A message with another role has this id.");
  if (trusted) return;
  const decides = (/** @type {string} */ id) =>
    last.parts.some((/** @type {any} */ { approval }) => approval?.id === id && approval.approved !== undefined);
  const decidesRestricted = thread.interrupts.some(
    ({ interruptId, interrupt, status }) => status === "pending" && isRestricted(interrupt) && decides(interruptId),
  );
  if (decidesRestricted)
    throw new FrontendRequestError(403, "A decision for this interrupt needs the permission write.");
}

/**
 * Returns the last message as the log may get it. An untrusted frontend cannot write the content of a reply.
 * @param {Post} post
 * @param {boolean | undefined} trusted
 */
export function checkedLast(post, trusted) {
  const { all, earlier, last } = post;
  if (trusted || last.role === "user") return last;
  // The first copy of the reply is the one from the app's table.
  const stored = all[earlier.length];
  if (!isMessage(stored) || isOnlyFromFrontend(post))
    throw new FrontendRequestError(400, "The earlier messages lack this reply.");
  return withDecisions(stored, last);
}

/**
 * Reports whether the app's table lacks the last message, because its only copy came in the field `message`.
 * @param {Post} post
 */
export const isOnlyFromFrontend = ({ all, earlier, hasSeparateLast }) =>
  hasSeparateLast && earlier.length === all.length - 1;

/**
 * Returns a reply from the app's table. A frontend can only add the approvals and outputs that its calls wait for.
 * @param {any} stored
 * @param {any} posted
 */
const withDecisions = (stored, posted) => ({
  ...stored,
  parts: stored.parts.map((/** @type {any} */ part) => {
    const { state, approval, output, errorText } = (part.toolCallId && sameCall(posted.parts, part)) ?? {};
    if (part.state === "approval-requested" && state === "approval-responded") return { ...part, state, approval };
    const addsOutput = part.state === "input-available" && ["output-available", "output-error"].includes(state);
    return addsOutput ? { ...part, state, output, errorText } : part;
  }),
});
