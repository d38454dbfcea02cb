// After a reload or a lost connection, a frontend asks for a reply again. This file finds that reply in the thread,
// and the run from which it can be streamed.
import { replyAfter } from "./inbox-reply-splitting.js";
import { replyIdOf, replyOf } from "./reply-identity.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
import { withFinalState } from "../messages/tool-call-parts.js";
/** @import { Thread } from "../../types.js" */
/** @import { ChatRequestQueue } from "../transport/chat-request-queue.js" */
/** @import { Reply } from "./reply-identity.js" */

/**
 * Finds a reply of any age: among the thread's queued runs, in the newest run, or finished in the history.
 * @param {ChatRequestQueue} chat the chat's state in the transport
 * @param {Thread} thread
 * @param {string} id of the reply, or of its user message
 * @returns {Promise<Reply | undefined>}
 */
export async function replyFor(chat, thread, id) {
  const isMeant = (/** @type {any} */ message) =>
    message.id === id || (message.role === "user" && replyIdOf(message) === id);
  // A queued run writes the reply to the last of its messages.
  const queued = thread.queued.findLast(({ messages }) => toUIMessages(messages).slice(-1).some(isMeant));
  if (queued) return replyOf(queued.runId, toUIMessages(queued.messages));
  const logged = toUIMessages(await chat.loadedHistory.read(thread));
  const at = logged.findLastIndex(isMeant);
  if (at < 0) return undefined;
  const isInNewestTurn = at >= logged.findLastIndex(({ role }) => role === "user");
  if (isInNewestTurn) return newestReply(chat, thread);
  // The match is the reply itself, or the user message just before it.
  const replyMessage = logged.slice(at, at + 2).find(({ role }) => role === "assistant");
  // A stream cannot show a call as open without running the frontend's tool again.
  return replyMessage && { messageId: replyMessage.id, parts: replyMessage.parts.map(withFinalState) };
}

/**
 * Returns the reply that the newest run writes. If that run has taken queued user messages from its inbox, it is the
 * reply to the last of them.
 * @param {ChatRequestQueue} chat
 * @param {Thread} thread
 */
export async function newestReply(chat, thread) {
  const [run] = thread.runs;
  // A "take" is the point at which a run has taken a queued user message.
  const take = (await chat.takes.inNewest(thread)).at(-1);
  if (take) return replyAfter(run.runId, take);
  // Read the conversation as it was when the run began: `at: 1` includes only the run's first event, which has its
  // input. A run without events needs `at: 0`.
  return replyOf(run.runId, toUIMessages(await chat.loadedHistory.read(thread, { at: Math.min(run.tail, 1) })));
}
