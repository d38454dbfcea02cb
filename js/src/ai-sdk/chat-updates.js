// A *watched* chat is a chat of the AI SDK that is kept equal to its thread. This file works out which messages it must
// show for a state of that thread. The list has these pieces:
//   1. The history, from the log.
//   2. The reply that the SDK is streaming, or a placeholder for the reply that it will stream.
//   3. The user messages that wait in the thread's queue, and those that have not reached the log.
//
// For example, the log has the user message u1 and its reply a1. Another tab has sent u2, whose reply a2 is running,
// and u3, which is queued. The chat gets u1 a1 u2, an empty a2, and u3. It then "joins" the run: it streams it into a2.
//
// A run can take queued user messages from its inbox. Each such take (inbox-reply-splitting.js) begins another reply.
//
// A `view` (chat-view.js) is one watched chat. Its `conversation` (chat-request-queue.js) has the open requests, which
// send a message or resume a reply. It also finds the takes, and reads the `loaded` part of the history.
import { readRun } from "../cluster/api-paths.js";
import { userMessagesOf } from "./chat-view.js";
import { withUnsentDecisions } from "./frontend-decisions.js";
import { replyAfter, splitAt } from "./inbox-reply-splitting.js";
import { replyOf } from "./reply-identity.js";
import { toUIMessages } from "./to-ui-messages.js";
/** @import { Thread } from "../types.js" */
/** @import { Request } from "./chat-request-queue.js" */
/** @import { ChatView } from "./chat-view.js" */
/** @import { Reply } from "./reply-identity.js" */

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
  // `tail` is the number of the run's events. A run without events has nothing to stream yet.
  const joins = run?.tail > 0 && !view.streamed.has(run.runId);
  if (run && !run.ended && !joins) return undefined; // the end of the run refreshes again

  // A run with takes has several replies. The chat streams the last one, and gets the others as history.
  const takes = joins ? await conversation.takes.inNewest(thread, readOptions.signal) : [];
  if (takes.length > 0) {
    const reply = replyAfter(run.runId, takes[takes.length - 1]);
    const show = await updateWithTakes(view, reply, thread, takes);
    return () => {
      show();
      view.join(reply);
    };
  }
  const messages = toUIMessages(
    // To join the run, the chat needs the history only up to its first event, which has the user message.
    await conversation.loaded.read(thread, { ...readOptions, at: joins ? 1 : undefined }),
  );
  if (!joins) return () => showHistory(view, messages, thread);
  return () => {
    const reply = replyOf(run.runId, messages);
    view.show(() => withQueue(view, withReplyPlaceholder(messages, reply), thread));
    view.join(reply);
  };
}

/**
 * Prepares the update of the messages around the reply of the oldest request. The end of the request refreshes again.
 * @param {ChatView} view
 * @param {Request} request `streams` says that the SDK is writing its reply. Aborting `over` ends the request
 * @param {Thread} thread
 * @returns {Promise<Update | undefined>}
 */
export async function updateAroundRequest(view, { reply, streams, over }, thread) {
  const { conversation, readOptions } = view;
  // There is nothing to stream if the request has no run, or if its reply `isSilent`. A reply is silent, for example,
  // if the agent replies to this message together with the next one.
  if (!reply?.runId || reply.isSilent) return undefined;
  // `from` is the offset in the run at which the reply begins. Only a take makes it greater than 0.
  const { runId, messageId, from = 0 } = reply;
  const isNewest = runId === thread.runs[0]?.runId;
  const takes = isNewest ? await conversation.takes.inNewest(thread, readOptions.signal) : [];
  if (takes.length > 0) return updateWithTakes(view, reply, thread, takes, streams);
  if (streams) return () => isNewest && showQueueBehind(view, messageId, thread);

  // If the run is still queued, an earlier run is before it, such as that of another tab. The chat must join that reply
  // first. The SDK can stop only its newest request, so end this request now.
  const endRequest = () => over.abort();
  if (thread.queued?.some((run) => run.runId === runId)) return endRequest;
  const { skipped, takenBy } = isNewest ? thread.runs[0] : await readRun(conversation.nodes, runId, readOptions);
  // The run has left the queue without starting. If another run has taken its message, the request follows that run
  // by itself. Otherwise there is no reply, so end the request.
  if (skipped) return takenBy ? undefined : endRequest;

  // The request is about to stream. Show the history up to the start of its reply.
  const branch = await conversation.loaded.read(thread, { ...readOptions, runId, at: from + 1 });
  const messages = withReplyPlaceholder(toUIMessages(branch), reply);
  if (isNewest) return () => view.show(() => withQueue(view, messages, thread));
  return () => view.show((shown) => concatUnique(messages, afterLastReply(shown)));
}

/**
 * Shows the messages of the log, and the queue.
 * @param {ChatView} view
 * @param {any[]} messages
 * @param {Thread} thread
 */
function showHistory(view, messages, thread) {
  const [run] = thread.runs;
  // After such a run, the frontend can have approvals or tool outputs that it has not sent yet. They must stay.
  const mayGetDecisions = run?.status === "waiting" || run?.status === "completed";
  view.show((shown) => withQueue(view, mayGetDecisions ? withUnsentDecisions(messages, shown) : messages, thread));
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
 * @param {import("./inbox-reply-splitting.js").Take[]} takes
 * @param {boolean} [streams] whether the SDK writes the reply
 * @returns {Promise<Update>}
 */
async function updateWithTakes(view, reply, thread, takes, streams) {
  const { conversation, readOptions } = view;
  const branch = await conversation.loaded.read(thread, readOptions);
  // In an open run, a tool call that a take has followed can still get its result. Given the first take, `splitAt`
  // shows such calls as open, and not as failed.
  const firstTakeIfOpen = thread.runs[0].ended ? undefined : takes[0];
  const { before, after } = splitAt(reply, branch, firstTakeIfOpen);
  return () =>
    view.show((shown) => {
      const streamed = streams ? shown.filter(({ id }) => id === reply.messageId) : [];
      return withQueue(view, [...withReplyPlaceholder([...before, ...streamed], reply), ...after], thread);
    });
}

/**
 * Adds the user messages that wait for their turn, and those that have not reached the log.
 * @param {ChatView} view
 * @param {any[]} messages
 * @param {Thread} thread
 */
function withQueue(view, messages, { queued = [] }) {
  return concatUnique(messages, [...queued.flatMap(userMessagesOf), ...view.conversation.sender.unsent]);
}

/**
 * Returns two lists of messages as one, with each id once.
 * @param {any[]} messages
 * @param {any[]} later
 */
export function concatUnique(messages, later) {
  const ids = new Set(messages.map(({ id }) => id));
  const all = [...messages];
  for (const message of later) {
    if (!ids.has(message.id)) all.push(message);
    ids.add(message.id);
  }
  return all;
}

/**
 * Adds a placeholder for a reply. Without it, the SDK would put the reply behind the queued user messages.
 * @param {any[]} messages
 * @param {Reply} reply
 */
const withReplyPlaceholder = (messages, { messageId, parts }) =>
  concatUnique(messages, [{ id: messageId, role: "assistant", parts }]);

/**
 * Returns the user messages at the end of a list, whose replies come later.
 * @param {any[]} messages
 */
const afterLastReply = (messages) => messages.slice(messages.findLastIndex(({ role }) => role === "assistant") + 1);
