// A frontend posts its whole list of messages with each request (see posted-messages-plan.js). While a run is active,
// new messages wait in the thread's queue, each in a queued run. This file finds out whether a list repeats, edits or
// removes such a message.
import { isUser, hasMessage } from "./turns.js";
/** @import { Thread } from "../types.js" */
/** @import { Queued, List, ThreadState } from "./posted-messages-plan.js" */

/** The metadata key under which a queued message has the id of the user message before it in its list. */
export const followsKey = "runlog.follows";

/** Returns the messages of all queued runs. */
export const queuedIn = (/** @type {Thread} */ { queued }) => queued.flatMap(({ messages }) => messages);

/**
 * Finds the queued run that a list repeats, or those that it replaces. The list concerns the queue in two cases: its
 * last message is queued already, or the user has removed a queued message.
 * @param {List} list
 * @param {ThreadState} state
 * @returns {{ repeats?: string, queuedToCancel: Queued[] }} `repeats` is the id of the run that has the list's message
 *   already.
 */
export function planQueue(list, state) {
  const { queued } = state.thread;
  const lastId = list.sending.at(-1)?.id;
  const queuedMessage = queuedIn(state.thread).find(({ id }) => id === lastId);
  const comparison = queuedMessage && list.compare(queuedMessage);
  const editedId = queuedMessage?.id ?? firstRemovedMessageId(list, state);
  const at = queued.findIndex(({ messages }) => hasMessage(messages, editedId));
  if (lastId === undefined || editedId === undefined || at < 0) return { queuedToCancel: [] };
  // "same": the request is a retry. "resent": the content is the same, but the frontend wants another id for the reply.
  // Then only the run of that message is replaced.
  if (comparison === "same") return { repeats: queued[at].runId, queuedToCancel: [] };
  if (comparison === "resent") return { queuedToCancel: [queued[at]] };
  // The user has edited or removed a queued message. Its run is cancelled, and so are the later runs that bring
  // messages. A queued run without messages stays.
  return { queuedToCancel: queued.slice(at).filter(({ messages }) => messages.length > 0) };
}

/**
 * Returns the id of the oldest user message that a frontend has sent and then removed from its list. It returns
 * undefined unless the frontend's last run is queued.
 *
 * A queued message that the list lacks can also come from another tab. So this begins at the message of the frontend's
 * last run, and goes back through the messages that the same tab has sent before it, as long as the list lacks them.
 *
 * For example, this tab has queued u2 and then u4, and another tab has queued u3 between them. The list now lacks all
 * three. The search goes from u4 to u2, which is the result.
 * @param {List} list
 * @param {ThreadState} state
 * @returns {string | undefined}
 */
export function firstRemovedMessageId({ earlier, sending, shownRunId }, { thread, newest }) {
  const messages = [...newest.branch.messages, ...queuedIn(thread)];
  const posted = [...earlier, ...sending];
  let oldestRemovedId;
  let soughtId = thread.queued.find(({ runId }) => runId === shownRunId)?.messages.findLast(isUser)?.id;
  for (const { id, metadata } of messages.reverse()) {
    if (soughtId !== undefined && id === soughtId && !hasMessage(posted, id)) {
      oldestRemovedId = id;
      soughtId = metadata?.[followsKey];
    }
  }
  return oldestRemovedId;
}
