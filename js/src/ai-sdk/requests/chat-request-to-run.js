// Turns one request of a chat into a run. The chat transport (in the browser) and the route handlers (on an app's
// server) both use this. A request that ends with a user message begins a turn. One that ends with a reply continues
// that reply.
//
// "Logged" messages are UI messages built from the log, and "shown" messages are those of the frontend.
import { hasCode } from "../../errors.js";
import { threadOf } from "./chat-request-plan.js";
import { sendDecisions } from "./reply-continuation.js";
import { replyIdOf } from "../replies/reply-identity.js";
import { checkAlreadyApproved } from "./stale-approvals.js";
import { sendUserMessage } from "./user-message-to-run.js";
/** @import { AskOptions, Client, Thread } from "../../types.js" */
/** @import { BranchRewrite } from "./branch-rewrite.js" */
/** @import { Reply } from "../replies/reply-identity.js" */

/**
 * @typedef {Object} ChatRequest
 * @property {string} chatId
 * @property {any[]} messages
 * @property {any[]} [shown] all messages of the frontend, if `messages` has only the last one
 * @property {string} [messageId] the message that the SDK continues or replaces. Only the transport gets it
 * @property {(result: any) => boolean} [isNoResultError] recognizes the redacted form of the error that runlog shows
 *   for a call without a result
 * @property {AbortSignal} [signal] no run is created after it has aborted
 * @property {object} [body]
 * @property {import("../transport/history-pagination.js").LoadedHistory} [loadedHistory] the part of the thread that
 *   the frontend has
 * @property {AskOptions} [routeOptions] the options for `ask`. They are set if, and only if, a route handler sends the
 *   request
 * @property {(logged: any[]) => number | undefined} [endIn] returns the index in `logged` after the last message that
 *   the frontend has. If it is set, a new user message continues from there, even if that is on an older branch
 * @property {() => any[]} [oldChat] returns the messages of an existing chat, which an empty thread imports
 * @property {(logged: any[], thread: Thread, rewrite: BranchRewrite) => Promise<any[]>} edit returns the logged
 *   messages with the frontend's edits
 */

/**
 * Creates the run for the last messages of a chat.
 * @param {Client} log
 * @param {ChatRequest} request
 * @param {Thread} [thread] if the caller has just read it
 * @returns {Promise<Reply>}
 */
export async function send(log, request, thread) {
  const last = request.messages.at(-1);
  if (!last) throw new TypeError("the chat has no message to send");
  // A request that ends with a reply brings approvals or tool outputs for that reply.
  if (last.role === "assistant") {
    const reply = await sendDecisions(log, request, thread ?? (await threadOf(log, request)));
    // No run was created. That is an error, unless the calls were approved already, for example in another tab.
    if (!reply.runId) await checkAlreadyApproved(log, request.chatId, last);
    return reply;
  }
  // A user message cancels the open interrupts. If another tab resumes one of them first, read the thread again and
  // retry.
  for (let retries = 3; ; retries--) {
    try {
      // The reply to a new user message has no parts yet.
      return { runId: await sendUserMessage(log, request, thread), messageId: replyIdOf(last), parts: [] };
    } catch (error) {
      if (retries === 0 || !hasCode(error, "interrupt_not_pending")) throw error;
      thread = undefined;
    }
  }
}
