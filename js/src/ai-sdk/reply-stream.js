// Streams one reply to `useChat`: it reads the events of a run, and yields them as chunks of the AI SDK.
//
// A running agent can take a queued user message from its inbox (inbox-reply-splitting.js). Such a take begins another
// reply in the same run, but a request of the SDK can write only one. For example, run A replies to the message u1, and
// takes u2 at offset 20. The request for u1 then streams A up to offset 20. The request for u2 finds that its own run
// was taken, and streams A from offset 20 on.
//
// Further terms:
//   - `queue` has the *requests* of one chat in this frontend. It is not the thread's queue, which the inbox reads.
//   - `request.over` is a controller that is aborted when the request ends, for any reason.
//   - A request *is cut* if its stream ends at a take, while the run goes on.
//   - A reply *is silent* if its request has nothing to stream.
//   - A *watcher* keeps a chat up to date with its thread, also without a request.
//   - The *baseline* records the messages that the chat was last given. What differs from it counts as an edit.
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { unlessAborted } from "../platform/timers.js";
import { takenMessagesIn, overlapDetector } from "./inbox-reply-splitting.js";
import { addChunk } from "./message-fingerprint.js";
import { ChunkTranslator } from "./to-ui-chunks.js";
/** @import { ChatRequests, Request } from "./chat-request-queue.js" */
/** @import { MessageBaseline } from "./edit-baseline.js" */
/** @import { Reply } from "./reply-identity.js" */

/** Ends a reply early. After any other finish reason, `sendAutomaticallyWhen` could send the reply again. */
const earlyFinish = { type: "finish", finishReason: "interrupted" };

/**
 * Yields the chunks of a reply, and tells the baseline when the SDK writes it, so that those changes are no edits.
 * @param {ChatRequests} queue
 * @param {Request} request
 * @param {Reply} reply
 * @param {any[]} first the chunks to send before those of the run, such as the parts that earlier runs have written
 * @param {MessageBaseline} baseline
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* replyChunks(queue, request, reply, first, baseline) {
  const { runId, messageId, parts, isSilent } = reply;
  request.isCut = isSilent;
  if (isSilent) return yield earlyFinish;
  // A reply has no `runId` if no run was created, for example because another tab has continued the chat.
  if (runId) baseline.streaming(messageId);
  yield { type: "start", messageId };
  if (!runId) return yield* [...first, earlyFinish];
  const translator = new ChunkTranslator(parts);
  // A copy of the reply as the SDK builds it. In the end, it becomes part of the baseline.
  const replyMessage = { id: messageId, role: "assistant", parts: parts.map((part) => ({ ...part })) };
  let hasBegun = false;
  for await (const event of replyEvents(queue, request, reply)) {
    if (!hasBegun) {
      hasBegun = true;
      // The chat now has the reply for certain. With `true`, the baseline adds an entry for it if it has none.
      baseline.streaming(messageId, true);
      yield* first;
    }
    for (const chunk of translator.of(event)) {
      addChunk(replyMessage.parts, chunk);
      yield chunk;
    }
  }
  if (request.isCut) yield earlyFinish;
  if (!request.over.signal.aborted) baseline.streamed(replyMessage);
}

/**
 * Yields the events of a reply, up to the next user message that its run takes from the inbox.
 * @param {ChatRequests} queue
 * @param {Request} request
 * @param {Reply} reply
 * @returns {AsyncGenerator<any, void, void>}
 */
async function* replyEvents(queue, request, reply) {
  const { runId = "", from = 0 } = reply;
  const { signal } = request.over;
  const changesEarlierReply = overlapDetector();
  for await (const { offset, event } of conversationCacheOf(queue.nodes).tail(runId, {
    after: from - 1,
    signal,
    threadId: queue.threadId,
  })) {
    const mayBeTaken = offset === 1 && event.type === "RUN_FINISHED"; // a taken run ends directly after its start
    if (mayBeTaken && (await followTake(queue, reply, signal))) {
      request.isCut = reply.isSilent;
      await queue.refreshWatchers();
      if (!reply.isSilent) yield* replyEvents(queue, request, reply);
      return;
    }
    // The run takes another user message. The take at `from` is excluded, because this reply begins with it.
    if (offset > from && takenMessagesIn(event)) {
      request.isCut = await streamsReplyTo(queue, event.value.runId);
      if (request.isCut) return;
    }
    // An event after a take can finish a part of the previous reply. This stream cannot change that reply, but a
    // watcher can.
    if (from > 0 && changesEarlierReply(event)) void queue.refreshWatchers();
    yield event;
  }
}

/**
 * Checks whether another run has taken the reply's run from its inbox. If so, it changes `reply` to point into that
 * run, and returns true.
 * @param {ChatRequests} queue
 * @param {Reply} reply
 * @param {AbortSignal} signal
 */
export async function followTake(queue, reply, signal) {
  // A reply with `from` points into the taking run already, so there is nothing to follow.
  const taken = reply.runId !== undefined && reply.from === undefined && (await queue.takes.of(reply.runId, signal));
  if (!taken) return false;
  const { takenBy, take } = taken;
  // This request has nothing to stream if the take has brought no user message, or if the agent replies to it
  // together with the next message, and that reply is streamed elsewhere.
  const isSilent = !take || (take.sharesReplyWith !== undefined && (await streamsReplyTo(queue, take.sharesReplyWith)));
  Object.assign(reply, { runId: takenBy, from: take?.offset ?? 0, isSilent });
  queue.version++; // tells the watchers that a history which they are reading may be out of date
  return true;
}

/**
 * Reports whether a watcher or another request will stream the reply to a taken run. If not, the current request
 * continues past the take.
 * @param {ChatRequests} queue
 * @param {string} runId
 */
async function streamsReplyTo(queue, runId) {
  if (queue.watchers.size > 0) return true;
  const replies = await Promise.all(queue.requests.map(({ begun }) => begun.catch(() => undefined)));
  return replies.some((reply) => reply?.runId === runId);
}

/**
 * Returns the stream of a request, and ends the request with it. If the request ends first, the SDK sees an abort.
 * @param {AsyncGenerator<any, void, void>} chunks
 * @param {AbortController} over
 */
export function streamOf(chunks, over) {
  return new ReadableStream(
    {
      async pull(controller) {
        const { done, value } = await unlessAborted(chunks.next(), over.signal).catch((error) => {
          over.abort();
          throw error;
        });
        if (!done) controller.enqueue(value);
        if (!done && value.type !== "error") return;
        over.abort();
        controller.close();
      },
      cancel() {
        // When the user stops, the SDK can cancel the stream before it aborts the request. That abort is ignored once
        // the request is over, so end the request a moment later.
        setTimeout(() => over.abort());
      },
    },
    { highWaterMark: 0 },
  );
}
