// Streams one reply to `useChat`: it turns the reply's events into chunks of the AI SDK, and these into a stream.
//
// A chat's *baseline* records the messages that the chat was last given, and what differs from it counts as the user's
// edit. The SDK changes the reply with each chunk, so the baseline must ignore that message while it streams.
import { unlessAborted } from "../../platform/timers.js";
import { addChunk } from "../transport/message-fingerprint.js";
import { replyEvents } from "./reply-event-reader.js";
import { ChunkTranslator } from "./to-ui-chunks.js";
/** @import { ChatRequestQueue, Request } from "../transport/chat-request-queue.js" */
/** @import { EditBaseline } from "../transport/edit-baseline.js" */
/** @import { Reply } from "./reply-identity.js" */

/** Ends a reply early. After any other finish reason, `sendAutomaticallyWhen` could send the reply again. */
const earlyFinish = { type: "finish", finishReason: "interrupted" };

/**
 * Yields the chunks of a reply.
 * @param {ChatRequestQueue} conversation
 * @param {Request} request
 * @param {Reply} reply its `parts` are those that earlier runs have added to it
 * @param {any[]} initialChunks the chunks to send before those of the run, such as the parts that earlier runs have
 *   written
 * @param {EditBaseline} baseline
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* replyChunks(conversation, request, reply, initialChunks, baseline) {
  const { runId, messageId, parts, isSilent } = reply;
  request.endsBeforeRun = isSilent;
  // A silent reply has nothing to stream, for example because the agent replies to two messages at once.
  if (isSilent) return yield earlyFinish;
  // A reply has no `runId` if no run was created, for example because another tab has continued the chat.
  if (runId) baseline.streaming(messageId);
  yield { type: "start", messageId: reply.isUnnamed ? undefined : messageId };
  if (!runId) return yield* [...initialChunks, earlyFinish];
  const translator = new ChunkTranslator(parts);
  // A copy of the reply as the SDK builds it. In the end, it becomes part of the baseline.
  const replyMessage = { id: messageId, role: "assistant", parts: parts.map((part) => ({ ...part })) };
  let hasBegun = false;
  for await (const event of replyEvents(conversation, request, reply)) {
    if (!hasBegun) {
      hasBegun = true;
      // Only now is it certain (`true`) that the chat has the reply, so the baseline may add an entry for it.
      baseline.streaming(messageId, true);
      yield* initialChunks;
    }
    for (const chunk of translator.of(event)) {
      addChunk(replyMessage.parts, chunk);
      yield chunk;
    }
  }
  if (request.endsBeforeRun) yield earlyFinish;
  if (!request.over.signal.aborted) baseline.streamed(replyMessage);
}

/**
 * Returns the stream of a request, and ends the request with it. If the request ends first, the SDK sees an abort.
 * @param {AsyncGenerator<any, void, void>} chunks
 * @param {AbortController} over is aborted when the request ends, for any reason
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

/**
 * Returns the chunks that precede those of a reply's run.
 * @param {Reply} reply
 * @param {boolean} hasWaited whether the request has waited for an earlier one
 */
export function openingChunks(reply, hasWaited) {
  if (hasWaited && reply.runId && reply.parts.length === 0) return busyChunks;
  return reply.correctionChunks ?? [];
}

/**
 * Chunks that set the chat's status back to `streaming`. The end of the previous reply has set it to `ready`, although
 * the next request is open, and only a new part changes it again. So these chunks add a part and remove it at once.
 */
const busyChunks = [{ type: "text-start", id: "work" }, { type: "reset-step" }];
