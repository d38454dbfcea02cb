// A frontend posts its whole list of messages with each request (see posted-messages-plan.js). This file finds
// out whether the user has edited or removed logged messages, and so where the conversation is cut. A list has two
// parts: `sending` has the messages that the user is sending now, and `earlier` those before them.
//
// If a list lacks logged messages, the user may have removed them, or the tab may only be behind other tabs. Up to
// three branches of the thread help to tell, each with its messages in `logged`:
//   - `newest`: the thread's current branch.
//   - `shown`: the branch of the last run that this frontend has received.
//   - `followed`: the branch that contains the last of the list's earlier messages.
//
// The rule `removesTurns` says what a frontend means if the log has further turns after the list's earlier messages.
// They are removed "never", "always", or "ifShown": only if this frontend has received them.
import { isUser, hasMessage, lastTurnOf, turnIn } from "./turns.js";
import { firstRemovedMessageId } from "./posted-queue-edits.js";
/** @import { Json } from "../types.js" */
/** @import { Version, List, Rules, ThreadState } from "./posted-messages-plan.js" */

/**
 * Returns the branch that a list continues (`parent`), and the messages that stay before its new ones (`kept`).
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 */
export function cutOf(list, state, rules) {
  // `edited` has the logged messages after changes that the app has made itself, as with `setMessages`.
  const { newest, edited = newest.logged, isDeleted } = state;
  const returnPoint = list.sending.length > 0 ? returnPointOf(list, state, rules) : undefined;
  // `end` is undefined unless the user has gone back. `parent` is the newest branch unless the point names another.
  const { parent = newest, end } = returnPoint ?? {};
  // Usually the whole conversation stays. If the user has gone back, it stays up to that turn. An empty thread imports
  // the earlier messages of the list (`oldChat`) instead, unless it is empty because it was deleted.
  let messages = edited;
  if (end !== undefined) messages = parent.logged.slice(0, end);
  else if (newest.logged.length === 0 && !isDeleted) messages = list.oldChat?.() ?? edited;
  return { parent, kept: messages.slice(0, editIndexIn(messages, list)) };
}

/**
 * Returns the index of the logged message that the user has reworded, or whose reply is to be regenerated. The
 * conversation is cut there. It returns undefined if the list changes no logged message.
 *
 * A list that ends with an unchanged logged message means a regeneration. The exception is a list with decisions
 * (`resume`) whose message has no reply yet: it only cancels an interrupt.
 * @param {Json[]} messages
 * @param {List} list
 */
function editIndexIn(messages, { sending, resume }) {
  for (const message of sending) {
    const at = messages.findIndex(({ id }) => id === message.id);
    if (at < 0) continue;
    const regenerates =
      message === sending.at(-1) && (!resume?.length || messages.slice(at).some(({ role }) => role === "assistant"));
    if (regenerates || textOf(message) !== textOf(messages[at])) return at;
  }
  return undefined;
}

const textOf = (/** @type {Json} */ { content }) =>
  Array.isArray(content) ? content.map(({ text }) => text ?? "").join("") : content;

/**
 * If the user has gone back to an earlier turn, returns its branch (`parent`) and the index after it (`end`). It
 * returns undefined for a tab that is only behind other tabs.
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 * @returns {{ parent?: V, end?: number } | undefined}
 */
function returnPointOf(list, state, { removesTurns }) {
  const { newest, followed } = state;
  if (removesTurns === "never") return undefined;
  // Without `followed`, no branch was found to go back to, and the result is undefined.
  if (removesTurns === "always") return followed && { parent: followed, end: list.endIn(followed.logged) };

  // With "ifShown", the list removes only turns of the `shown` branch. That branch is missing while the frontend's last
  // run is still queued. The newest branch then counts as shown if the user has removed one of its messages.
  const shown = state.shown ?? (hasMessage(newest.logged, firstRemovedMessageId(list, state)) ? newest : undefined);
  // If the log has a message that is being sent, `editIndexIn` finds the position by its id, and no guess is needed.
  const isLocatedById =
    hasMessage(newest.logged, list.sending.at(-1)?.id) || editIndexIn(newest.logged, list) !== undefined;
  // No return point is needed if any of these holds: the frontend has been shown no user message, an id gives the
  // position, or the frontend has only missed a reply.
  if (!shown?.logged.some(isUser) || isLocatedById || hasMissedReply(list, shown, state)) return undefined;
  return pointAfterEarlierTurns(list, shown, state);
}

/**
 * Returns where the earlier turns of a list end in the log. It returns undefined if the log lacks their last turn, or
 * if that turn ends the shown or the newest branch, so that the list only continues it.
 * @template {Version} V
 * @param {List} list
 * @param {V} shown
 * @param {ThreadState<V>} state
 * @returns {{ parent?: V, end?: number } | undefined}
 */
function pointAfterEarlierTurns(list, shown, { newest, followed }) {
  const lastUserMessage = list.earlier.findLast(isUser);
  // Without an earlier user message, the user has gone back to the start of the newest branch (no `parent`).
  if (!lastUserMessage) return { end: Math.max(0, newest.logged.findIndex(isUser)) };
  // Prefer the shown branch. If that lacks the last earlier turn (`endIn` finds none), take the branch that has it.
  const parent = followed && list.endIn(shown.logged) === undefined ? followed : shown;
  const end = turnIn(parent.logged, lastUserMessage)?.end;
  const continues = end === parent.logged.length && (parent === shown || parent === newest);
  return end === undefined || continues ? undefined : { parent, end };
}

/**
 * Reports whether the frontend has only missed the last reply, for example after a lost connection, and has not removed
 * it. A reply with tool calls always counts as missed, because a model that forgets a call would make it again.
 * @param {List} list
 * @param {Version} shown
 * @param {ThreadState} state
 */
function hasMissedReply({ sending }, shown, { thread, newest }) {
  const [userMessage, ...reply] = lastTurnOf(shown.logged);
  // For example, the log has `Q1 A1`, and the frontend posts `Q1 Q2`. No reply separates the two user messages, so both
  // are in `sending`. So the list lacks a reply if `sending` has a logged user message like Q1. That is either:
  //   - the last user message of the shown branch, anywhere before the last message of `sending`, or
  //   - the last user message of the newest branch, directly before the last message of `sending`.
  // The second comparison is also true if both of its messages are missing.
  const resendsUserMessage = hasMessage(sending.slice(0, -1), userMessage.id);
  const followsNewestUserMessage = newest.logged.findLast(isUser)?.id === sending.at(-2)?.id;
  if (!resendsUserMessage && !followsNewestUserMessage) return false;
  // If the frontend has received a finished reply with text, the user has removed it on purpose.
  const isRemoved =
    shown === newest && !thread.activeRun && reply.some(({ role, content }) => role === "assistant" && content);
  return !isRemoved || reply.some(({ toolCalls }) => toolCalls?.length);
}
