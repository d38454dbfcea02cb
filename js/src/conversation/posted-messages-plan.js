// Many frontends post their whole list of messages with each request. This module compares such a list with the thread,
// and plans the next run: is it a new message, an edit, a regenerated reply, a tool result or a retry?
//
// For example, the log has u1 a1 u2 a2. The user edits u2, and the frontend posts u1 a1 u3:
//
//   the list   `earlier` is u1 a1, and `sending` is u3
//   the plan   the run continues after u1 a1 (`before`), brings u3 (`added`), and `replaces` u2 a2
//
// The *end* of a list is the last turn of `earlier`, here u1 a1.
//
// `submit` and the adapter of the AI SDK both follow these rules. The module does no I/O.
import { hasMessage } from "./turns.js";
import { queuedIn, planQueue } from "./posted-queue-edits.js";
import { cutOf } from "./posted-edit-detection.js";
import { maySendResult } from "./posted-result-rules.js";
import { runWithResult } from "./posted-result-duplicates.js";
/** @import { Branch, Json, Thread } from "../types.js" */

/**
 * @typedef {{ branch: Branch, logged: Json[] }} Version a branch, and its messages in the format of the list
 * @typedef {NonNullable<Thread["queued"]>[number]} Queued
 */

/**
 * @typedef {Object} PostedResult a result that the list has for an open tool call
 * @property {Json} result as an AG-UI message
 * @property {Json} caller the logged message with the call
 * @property {boolean} [isLate] whether the log has a later user message or model call. Only the rule "open" needs it
 */

/**
 * @typedef {Object} List what a frontend has posted. The functions hide its format
 * @property {Json[]} sending the messages at its end, which the user is sending now
 * @property {Json[]} earlier the messages before them
 * @property {Json[]} [resume] the user's decisions on interrupts
 * @property {string} [shownRunId] the last run that the frontend has got
 * @property {(queued: Json) => "same" | "edited" | "resent"} compare compares the last message with its copy in the
 *   queue. "resent" means the same content, but another id for the reply
 * @property {(logged: Json[]) => number | undefined} endIn finds the end of the list in some logged messages, and
 *   returns the index after it. It returns undefined if they lack that turn
 * @property {(version: Version) => PostedResult[]} resultsFor returns the list's results for the open calls of a branch
 * @property {() => Json[]} [oldChat] returns the messages of `earlier` that an empty thread imports
 */

/**
 * @typedef {Object} Rules the intended differences between frontends
 * @property {"never" | "always" | "ifShown"} removesTurns whether logged turns after the end of the list are removed.
 *   "ifShown" removes them only if this frontend has received them
 * @property {"open" | "pending"} resultsForCalls whether the frontend may send results for all open tool calls of the
 *   last model call, or only for the calls that the agent has left to the frontend
 * @property {boolean} dismissesInterrupts whether a new message also cancels the interrupts of the turns that stay.
 *   Those of replaced turns are always cancelled
 */

/**
 * @template {Version} [V=Version]
 * @typedef {Object} ThreadState what was read of the thread. Its branches differ if another tab has edited the chat
 * @property {Thread} thread
 * @property {V} newest the branch of the thread's newest run
 * @property {V} [shown] the branch that this frontend has loaded
 * @property {V} [followed] the branch that has the end of the list, if it was searched for and found
 * @property {Json[]} [edited] the logged messages after the app's own changes, for example with `setMessages`
 * @property {boolean} [isDeleted] whether the thread is empty because it was deleted. It then imports no `oldChat`
 * @property {Json[]} [calls] the tool history of the branch
 */

/**
 * @template {Version} [V=Version]
 * @typedef {Object} Plan
 * @property {string} [repeats] the run that already has what the list sends. Then no other run starts
 * @property {Queued[]} queuedToCancel the queued runs to cancel, oldest first. After that, the list needs a new plan
 * @property {V} parent the branch that the run continues or changes
 * @property {Json[]} before the conversation before the new messages. An unchanged message is the same object as in
 *   `parent.logged`, so `===` finds it
 * @property {Json[]} results the results of the frontend's tools that the run brings
 * @property {Json[]} added the new messages
 * @property {boolean} replaces whether the newest branch loses turns. Their runs and interrupts are cancelled
 * @property {Branch["interrupts"]} dismissed the interrupts to cancel even if their turns stay
 */

/**
 * Returns the parent of a list's run, its new messages, and what to cancel.
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 * @returns {Plan<V>}
 */
export function planOf(list, state, rules) {
  const { thread, newest } = state;
  const queued = queuedIn(thread);
  // A message can be both in the queue and in the branch, because a run can take it from the queue between two reads.
  const isStillQueued = (/** @type {Json} */ { id }) =>
    hasMessage(queued, id) && !hasMessage(newest.branch.messages, id);

  // Decide which logged messages stay. A list that sends a queued message again changes only the queue, so all stay.
  const { parent, kept } = list.sending.some(({ id }) => hasMessage(queued, id))
    ? { parent: newest, kept: newest.logged }
    : cutOf(list, state, rules);
  const before = kept.filter((message) => !isStillQueued(message));
  const added = list.sending.filter((message) => !isStillQueued(message) && !hasMessage(before, message.id));

  // A tool result is sent only if the reply with its call stays, and if the frontend may run that tool.
  const results = list
    .resultsFor(parent)
    .filter((posted) => before.includes(posted.caller) && maySendResult(posted, parent, state, rules))
    .map(({ result }) => result);

  // The rules dismiss either all interrupts, or only those that the list has a decision for.
  const isDismissed = (/** @type {Json} */ entry) =>
    rules.dismissesInterrupts || list.resume?.some(({ interruptId }) => interruptId === entry.interruptId);
  return {
    parent,
    before,
    results,
    added,
    // The newest branch loses turns if the run continues another branch, or if one of its messages does not stay.
    replaces: parent !== newest || newest.logged.some((message, i) => message !== before[i]),
    dismissed: [...new Set([...newest.branch.interrupts, ...parent.branch.interrupts])].filter(isDismissed),
    // Another tab may have sent the same tool result.
    repeats: results.length === 0 ? runWithResult(list, state) : undefined,
    // This sets `queuedToCancel`. It also sets `repeats` if the last message is in the queue unchanged.
    ...planQueue(list, state),
  };
}
