// Reads the events of one reply of a chat. Usually these are the events of one run.
//
// But a running agent can *take* a queued user message from its inbox, and reply to it in the same run. For example,
// run A replies to the message u1. The user sends u2, whose run B waits in the thread's queue. A takes u2 at offset 20,
// so B never starts. A request of the SDK can write only one reply, and so:
//   - The request for u1 streams A up to offset 20. It *is cut* there, because A goes on.
//   - The request for u2 follows the take: its reply changes from run B to run A, `from` offset 20.
//
// A *watcher* (thread-watcher.js) keeps a chat up to date with its thread, and streams the replies that have no
// request.
import { conversationCacheOf } from "../../cluster/conversation-cache.js";
import { takenMessagesIn, overlapDetector } from "./inbox-reply-splitting.js";
/** @import { ChatRequestQueue, Request } from "../transport/chat-request-queue.js" */
/** @import { Reply } from "./reply-identity.js" */

/**
 * Yields the events of a reply, up to the next user message that its run takes from the inbox.
 * @param {ChatRequestQueue} conversation the open `requests` and the `watchers` of the chat
 * @param {Request} request this sets its `endsBeforeRun`, for which reply-stream.js ends the SDK's stream with a finish
 * @param {Reply} reply
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* replyEvents(conversation, request, reply) {
  const { runId = "", from = 0 } = reply;
  const { signal } = request.over; // aborts when the request ends
  const changesEarlierReply = overlapDetector();
  for await (const { offset, event } of conversationCacheOf(conversation.nodes).tail(runId, {
    after: from - 1,
    signal,
    threadId: conversation.threadId,
  })) {
    const mayBeTaken = offset === 1 && event.type === "RUN_FINISHED"; // like B, which ends directly after its start
    if (mayBeTaken && (await followTake(conversation, reply, signal))) {
      request.endsBeforeRun = reply.isSilent;
      await conversation.refreshWatchers();
      if (!reply.isSilent) yield* replyEvents(conversation, request, reply);
      return;
    }
    // Like A, the run takes another user message. The take at `from` is excluded, because this reply begins with it.
    if (offset > from && takenMessagesIn(event)) {
      // The event's value names the run that was taken, like B.
      request.endsBeforeRun = await streamsReplyTo(conversation, event.value.runId);
      if (request.endsBeforeRun) return;
    }
    // An event after a take can finish a part of the previous reply. This stream cannot change that reply, but a
    // watcher can.
    if (from > 0 && changesEarlierReply(event)) void conversation.refreshWatchers();
    yield event;
  }
}

/**
 * Checks whether another run has taken the reply's run from its inbox. If so, it changes `reply` to point into that
 * run, and returns true.
 * @param {ChatRequestQueue} conversation
 * @param {Reply} reply
 * @param {AbortSignal} signal
 */
export async function followTake(conversation, reply, signal) {
  // A reply with `from` points into the taking run already, so there is nothing to follow.
  const taken =
    reply.runId !== undefined && reply.from === undefined && (await conversation.takes.of(reply.runId, signal));
  if (!taken) return false;
  const { takenBy, take } = taken;
  // A silent reply has nothing to stream. That is so if the take has brought no user message, or if the agent replies
  // to it together with the next message, and that reply is streamed elsewhere.
  const isSilent =
    !take || (take.sharesReplyWith !== undefined && (await streamsReplyTo(conversation, take.sharesReplyWith)));
  Object.assign(reply, { runId: takenBy, from: take?.offset ?? 0, isSilent });
  conversation.version++; // tells the watchers that a history which they are reading may be out of date
  return true;
}

/**
 * Reports whether a watcher or another request will stream the reply to a taken run. If not, the current request
 * continues past the take.
 * @param {ChatRequestQueue} conversation
 * @param {string} runId
 */
async function streamsReplyTo(conversation, runId) {
  if (conversation.watchers.size > 0) return true;
  const replies = await Promise.all(
    conversation.requests.map(({ pendingReply }) => pendingReply.catch(() => undefined)),
  );
  return replies.some((reply) => reply?.runId === runId);
}
