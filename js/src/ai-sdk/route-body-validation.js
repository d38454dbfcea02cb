// Validates the body that a frontend has posted to an app's chat route. The route uses its own key, which the cluster
// trusts. So the limits that the cluster would apply to a frontend's ticket are applied here.
//
// The body is `{ id, messages }`, or `{ id, messages, message }` with the new message apart. Three options of the route
// say how to read it:
//   - `trusted`: the sender may write system messages and replies, and may decide on restricted interrupts.
//   - `fromTable`: the earlier messages are rows of the app's database. Those that the thread lacks are copied into it.
//   - `fromPage`: the earlier messages are the frontend's list. The new message follows its end, even on an older
//     branch.
//
// The last message is a user message, or a reply that the frontend posts again with approvals or tool outputs.
//
// A *row* is a message in the app's database. *Logged* messages are UI messages that are built from the log. In the
// examples, u1 is a user message, and a1 is its reply.
import { isRestricted } from "../conversation/interrupts-and-decisions.js";
import { sameCall } from "./frontend-decisions.js";
import { withRows, keptBefore } from "./history-row-merge.js";
import { missingRows } from "./missing-history-rows.js";
import { Refusal, isName, isMessage, isInstruction, isTurn, checked, messagesOf } from "./posted-ui-messages.js";
import { replyIdOf, withReplyId } from "./reply-identity.js";
/** @import { ChatResponseOptions } from "../../ai-sdk.js" */
/** @import { Thread } from "../types.js" */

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
 * Converts a posted body into a request for chat-request-to-run.js. Only the last message is sent. Without `fromTable`
 * and `fromPage`, the earlier ones are used only to fill an empty thread.
 * @param {import("../types.js").Nodes} nodes
 * @param {any} posted
 * @param {ChatResponseOptions} options
 * @returns {import("./chat-request-to-run.js").ChatRequest}
 */
export function requestOf(nodes, posted, options) {
  const { trusted, fromTable, fromPage, body, onBusy } = options;
  const post = readPost(posted, options);
  const { earlier, last, later } = post;
  return {
    chatId: posted.id,
    messages: [last],
    // `shown` is the list that the frontend displays, which is usually `earlier`. With `fromTable`, `earlier` has the
    // table's rows instead. The app can then pass the frontend's list in the body's field "posted" (`posted.posted`).
    shown: [posted.posted ?? earlier].flat().filter(isMessage),
    // `endIn` finds the logged message after which the new one follows.
    endIn: fromPage ? (logged) => endInLog(logged, earlier) : undefined,
    // `oldChat` returns the messages that an empty thread imports. With `fromTable`, `edit` imports them instead.
    oldChat: fromTable || earlier.length === 0 ? undefined : () => [...checked(earlier), checkedLast(post, trusted)],
    // `edit` returns the conversation that the thread shall have: the logged messages, with the rows that they lack.
    // `rewrite` is the current branch as a `BranchRewrite`, which can turn a changed conversation into a new branch.
    async edit(logged, thread, rewrite) {
      checkAgainstLog(post, logged, thread, trusted);
      if (!fromTable) return logged;

      // An edited user message replaces the logged messages from its position on. `kept` are those that stay.
      const isReply = last.role === "assistant";
      const kept = isReply ? logged : keptBefore(logged, last, later);
      if (!mayImportRows(post)) return kept;
      // `missing` has the rows that the thread lacks, by their ids.
      const missing = await missingRows(nodes, thread, rewrite, kept, isReply ? [...earlier, last] : earlier);
      // Before a user message, any missing row causes an import. Before a reply, rows are imported only if the log
      // lacks that reply: an import can begin a new branch, but an approval must stay on the branch of its interrupt.
      const needsImport = isReply ? missing.has(last.id) : missing.size > 0;
      if (!needsImport) return kept;
      if (isReply) missing.delete(last.id);
      checked([...missing.values()]);
      const mayBranch = !usesQueue(thread, onBusy);
      return withRows(rewrite, { kept, rows: earlier, missing, last: checkedLast(post, trusted), body, mayBranch });
    },
  };
}

/**
 * @param {any} posted
 * @param {ChatResponseOptions} options
 * @returns {Post}
 */
function readPost(posted, { answerId, trusted, fromTable, fromPage }) {
  if (fromPage && (fromTable || posted?.message)) {
    throw new TypeError(
      `runlog: fromPage needs the frontend's whole list as messages, so it cannot be used with ${fromTable ? "fromTable" : "message"}`,
    );
  }
  const all = messagesOf(posted).filter((message) => trusted || !isInstruction(message));
  if (!isName(posted?.id) || !isTurn(all.at(-1)) || !isMessage(all.at(-1))) {
    throw new Refusal(400, "The request needs an id, and UI messages that end with one of the user or the assistant.");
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
 * @param {any[]} logged
 * @param {Thread} thread
 * @param {boolean | undefined} trusted
 */
function checkAgainstLog({ all, last }, logged, thread, trusted) {
  if ([...logged, ...all].some((message) => message?.id === last.id && message.role !== last.role))
    throw new Refusal(400, "A message with another role has this id.");
  if (trusted) return;
  const decides = (/** @type {string} */ id) =>
    last.parts.some((/** @type {any} */ { approval }) => approval?.id === id && approval.approved !== undefined);
  const decidesRestricted = thread.interrupts.some(
    ({ interruptId, interrupt, status }) => status === "pending" && isRestricted(interrupt) && decides(interruptId),
  );
  if (decidesRestricted) throw new Refusal(403, "A decision for this interrupt needs the permission write.");
}

/**
 * Returns the last message as the log may get it. An untrusted frontend cannot write the content of a reply.
 * @param {Post} post
 * @param {boolean | undefined} trusted
 */
function checkedLast({ all, earlier, last, hasSeparateLast }, trusted) {
  if (trusted || last.role === "user") return last;
  // The first copy of the reply is the one from the app's table. If the only copy came in the field `message`, the
  // table lacks the reply, and its whole content would be the frontend's.
  const stored = all[earlier.length];
  const isOnlyFromFrontend = hasSeparateLast && earlier.length === all.length - 1;
  if (!isMessage(stored) || isOnlyFromFrontend) throw new Refusal(400, "The earlier messages lack this reply.");
  return withDecisions(stored, last);
}

/**
 * Reports whether missing rows may be copied into the thread. It is false if there are no earlier rows. It is also
 * false if an old tab continues a reply after which the table has later turns. In that case no run starts either.
 * @param {Post} post
 */
function mayImportRows({ earlier, last, later }) {
  if (earlier.length === 0) return false;
  const isOutdatedReply = last.role === "assistant" && later.some(isTurn);
  return !isOutdatedReply;
}

/**
 * Reports whether user messages wait in the queue, or the new one will. A new branch would lack the replies to them.
 * So rows are then added only at the end, and a later turn copies the others.
 * @param {Thread} thread
 * @param {ChatResponseOptions["onBusy"]} onBusy
 */
const usesQueue = (thread, onBusy) => thread.queued?.length || (onBusy === "enqueue" && thread.activeRun);

/**
 * Returns the index after the last message that a frontend shows, or nothing if the log lacks it. That message can be
 * an empty reply that has failed or was stopped, and is not in the log. It is then found through its user message, from
 * which `replyIdOf` gets the id of the reply.
 * @param {any[]} logged
 * @param {any[]} shown
 */
function endInLog(logged, shown) {
  if (shown.length === 0) return 0;
  const id = shown.at(-1)?.id;
  const at = logged.findLastIndex(
    (message) => message.id === id || (message.role === "user" && replyIdOf(message) === id),
  );
  return at < 0 ? undefined : at + 1;
}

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
