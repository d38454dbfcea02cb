// Turns the body that a frontend has posted to an app's chat route into a request for chat-request-to-run.js.
//
// For example, the body has the user message u1, its reply a1, and the new user message u2. Only u2 is sent. An option
// of the route says what u1 and a1 are for:
//   - `fromPage`: they are the frontend's list. u2 follows a1, even if the thread has gone on since. They fill a thread
//     that is empty.
//   - `fromTable`: they are *rows* of the app's database. Those that the thread lacks are copied into it.
//
// The last message can also be a reply, which the frontend posts again with approvals or tool outputs.
import { withRows, keptBefore } from "./history-row-merge.js";
import { missingRows } from "./missing-history-rows.js";
import { noResultText } from "../messages/tool-result-metadata.js";
import { isMessage, isTurn, checked } from "./posted-ui-messages.js";
import { replyIdOf } from "../replies/reply-identity.js";
import { outputsIn } from "../requests/frontend-decisions.js";
import { readPost, checkAgainstLog, checkedLast, isOnlyFromFrontend } from "./route-body-validation.js";
/** @import { ChatResponseOptions } from "../../../ai-sdk.js" */
/** @import { Thread } from "../../types.js" */
/** @import { Post } from "./route-body-validation.js" */

/**
 * @param {import("../../types.js").Nodes} nodes
 * @param {any} postedBody
 * @param {ChatResponseOptions} options only a `trusted` sender may write system messages and replies
 * @param {import("../replies/hidden-parts.js").Filter} hide removes what the frontend does not get
 * @returns {import("../requests/chat-request-to-run.js").ChatRequest}
 */
export function requestOf(nodes, postedBody, options, hide) {
  const { trusted, fromTable, fromPage, body, onBusy } = options;
  const post = readPost(postedBody, options);
  // `last` is the message to send (u2), and `earlier` are those before it (u1 a1). If the user edits an old message,
  // `later` has the rows that have followed it.
  const { earlier, last, later } = post;
  // The list that the frontend displays. If `earlier` has rows instead, the app can pass it in the field "posted".
  const shown = [postedBody.posted ?? earlier, last].flat().filter(isMessage);
  // A saved row has this error in the words of the app's `onError`. That callback runs only if it is needed.
  const isNoResultError = (/** @type {any} */ { content, metadata }) =>
    metadata?.failed && content === hide({ type: "tool-output-error", errorText: noResultText })[0].errorText;
  const hasOutputFor = (/** @type {any} */ reply) => !outputsIn(shown, reply).every(isNoResultError);
  return {
    chatId: postedBody.id,
    messages: [last],
    shown,
    isNoResultError,
    endIn: fromPage ? (logged) => endInLog(logged, earlier) : undefined,
    // `oldChat` returns the messages that an empty thread imports. With `fromTable`, `edit` imports them instead.
    // `checked` throws for an invalid message. `checkedLast` drops what an untrusted sender has written into a reply.
    oldChat: fromTable || earlier.length === 0 ? undefined : () => [...checked(earlier), checkedLast(post, trusted)],
    // Gets the log's conversation as UI messages, and returns the one that the thread shall have. `rewrite` computes
    // the input of a run that would change the log to a given conversation.
    async edit(logged, thread, rewrite) {
      // This throws if the last message reuses an id, or has a decision that the sender may not make.
      checkAgainstLog(post, logged, thread, trusted);
      if (!fromTable) return logged;

      // An edited user message replaces the logged messages from its position on.
      const isReply = last.role === "assistant";
      const kept = isReply ? logged : keptBefore(logged, last, later);
      if (!mayImportRows(post)) return kept;
      const missing = await missingRows(nodes, thread, rewrite, kept, isReply ? [...earlier, last] : earlier);
      if (isReply) {
        // An import can begin a new branch, but an approval must stay on the branch of its interrupt. So rows are
        // imported only if the log lacks the reply itself.
        if (!missing.has(last.id)) return kept;
        // A failed reply can be in neither the log nor the table. The outputs for earlier replies do not need it.
        if (!trusted && isOnlyFromFrontend(post) && kept.some(hasOutputFor)) return kept;
        missing.delete(last.id);
      } else if (missing.size === 0) {
        return kept;
      }
      checked([...missing.values()]);
      const mayBranch = !usesQueue(thread, onBusy);
      // `withRows` returns `kept` and `last`, with the missing rows merged in. A row before a logged message needs a
      // new branch, because the log is append-only.
      return withRows(rewrite, { kept, rows: earlier, missing, last: checkedLast(post, trusted), body, mayBranch });
    },
  };
}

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
const usesQueue = (thread, onBusy) => thread.queued.length || (onBusy === "enqueue" && thread.activeRun);
