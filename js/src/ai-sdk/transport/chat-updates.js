// Works out which messages a chat of the AI SDK must show for a state of its thread. Each function reads what it needs,
// and returns an update, which thread-watcher.js applies.
//
// For example, the log has the user message u1 and its reply a1. Another tab has sent u2, whose reply a2 is running,
// and u3, which waits in the thread's queue. The chat gets the history u1 a1 u2, an empty a2, and u3. It then *joins*
// the run: it streams it into a2.
//
// The run can also *take* u3 from its inbox. Each take begins another reply in the same run, here a3.
import { readRun } from "../../cluster/api-paths.js";
import { replyAfter, splitAt } from "../replies/inbox-reply-splitting.js";
import { replyOf } from "../replies/reply-identity.js";
import { toUIMessages } from "../messages/to-ui-messages.js";
import { trailingUserMessages, concatUnique, withQueue, withReplyPlaceholder } from "./watched-message-list.js";
/** @import { Thread } from "../../types.js" */
/** @import { Request } from "./chat-request-queue.js" */
/** @import { ChatView } from "./chat-view.js" */
/** @import { Reply } from "../replies/reply-identity.js" */

/**
 * @typedef {() => void} Update changes the chat, or ends a request. It is called only if no request has changed since
 *   the thread was read. Where a function returns undefined instead, there is nothing to do for now
 */

/**
 * Prepares the update of a chat that has no open request. If the chat has not streamed the newest run, it joins that
 * run.
 * @param {ChatView} view
 * @param {Thread} thread
 * @returns {Promise<Update | undefined>}
 */
export async function updateWithoutRequest(view, thread) {
  const { conversation, readOptions } = view;
  const [run] = thread.runs;
  // A run without events has nothing to stream yet.
  const mustJoin = run?.tail > 0 && !view.streamed.has(run.runId);
  if (run && !run.ended && !mustJoin) return undefined; // the end of the run refreshes again

  // A run with takes has several replies. The chat streams the last one, and gets the others as history.
  const takes = mustJoin ? await conversation.takes.inNewest(thread, readOptions.signal) : [];
  if (takes.length > 0) {
    const reply = replyAfter(run.runId, takes[takes.length - 1]);
    const showMessages = await updateWithTakes(view, reply, thread, takes);
    return () => {
      showMessages();
      view.join(reply);
    };
  }
  const messages = toUIMessages(
    // To join the run, the chat needs the history only up to its first event, which has the user message.
    await conversation.loadedHistory.read(thread, { ...readOptions, at: mustJoin ? 1 : undefined }),
  );
  if (!mustJoin) return () => showHistory(view, messages, thread);
  return () => {
    const reply = replyOf(run.runId, messages);
    view.show(() => withQueue(view, withReplyPlaceholder(messages, reply), thread));
    view.join(reply);
  };
}

/**
 * Prepares the update of the messages around the reply of the oldest request. The end of the request refreshes again.
 * @param {ChatView} view
 * @param {Request} request aborting its `over` ends it
 * @param {Thread} thread
 * @returns {Promise<Update | undefined>}
 */
export async function updateAroundRequest(view, { reply, streams: isStreaming, over }, thread) {
  const { conversation, readOptions } = view;
  // A silent reply has nothing to stream, for example because the agent replies to two messages at once.
  if (!reply?.runId || reply.isSilent) return undefined;
  // `from` is the offset in the run at which the reply begins. Only a take makes it greater than 0.
  const { runId, messageId, from = 0 } = reply;
  const isNewest = runId === thread.runs[0]?.runId;
  const takes = isNewest ? await conversation.takes.inNewest(thread, readOptions.signal) : [];
  if (takes.length > 0) return updateWithTakes(view, reply, thread, takes, isStreaming);
  if (isStreaming) return () => isNewest && showQueueBehind(view, messageId, thread);

  // The request does not stream yet. Its run is queued, was skipped, or has started.
  // If it is still queued, an earlier run is before it, such as that of another tab. The chat must join that reply
  // first. The SDK can stop only its newest request, so end this request now.
  const endRequest = () => over.abort();
  if (thread.queued.some((run) => run.runId === runId)) return endRequest;
  const { skipped, takenBy } = isNewest ? thread.runs[0] : await readRun(conversation.nodes, runId, readOptions);
  // The run has left the queue without starting. If another run has taken its message, the request follows that run
  // by itself. Otherwise there is no reply, so end the request.
  if (skipped) return takenBy ? undefined : endRequest;

  // The request is about to stream. Show the history up to the start of its reply.
  const branch = await conversation.loadedHistory.read(thread, { ...readOptions, runId, at: from + 1 });
  const messages = withReplyPlaceholder(toUIMessages(branch), reply);
  if (isNewest) return () => view.show(() => withQueue(view, messages, thread));
  return () => view.show((shown) => concatUnique(messages, trailingUserMessages(shown)));
}

/**
 * Shows the messages of the log, and the queue.
 * @param {ChatView} view
 * @param {any[]} messages
 * @param {Thread} thread
 */
function showHistory(view, messages, thread) {
  const [run] = thread.runs;
  // After such a run, the frontend can have approvals that it has not sent yet. They must stay.
  const keepsApprovals = run?.status === "waiting" || run?.status === "completed";
  view.show(() => withQueue(view, messages, thread), keepsApprovals);
}

/**
 * While the SDK writes a reply, only the queue behind it changes.
 * @param {ChatView} view
 * @param {string} replyId
 * @param {Thread} thread
 */
function showQueueBehind(view, replyId, thread) {
  view.show((shown) => {
    const at = shown.findLastIndex(({ id }) => id === replyId);
    return at < 0 ? shown : withQueue(view, shown.slice(0, at + 1), thread);
  });
}

/**
 * Prepares the update of the messages around a reply, if the newest run has takes.
 * @param {ChatView} view
 * @param {Reply} reply
 * @param {Thread} thread
 * @param {import("../replies/inbox-reply-splitting.js").Take[]} takes
 * @param {boolean} [isStreaming] whether the SDK writes the reply
 * @returns {Promise<Update>}
 */
async function updateWithTakes(view, reply, thread, takes, isStreaming) {
  const { conversation, readOptions } = view;
  const branch = await conversation.loadedHistory.read(thread, readOptions);
  // In an open run, a tool call that a take has followed can still get its result. Given the first take, `splitAt`
  // shows such calls as open, and not as failed.
  const firstTakeIfOpen = thread.runs[0].ended ? undefined : takes[0];
  const { before, after } = splitAt(reply, branch, firstTakeIfOpen);
  return () =>
    view.show((shown) => {
      const streamed = isStreaming ? shown.filter(({ id }) => id === reply.messageId) : [];
      return withQueue(view, [...withReplyPlaceholder([...before, ...streamed], reply), ...after], thread);
    });
}
