// A frontend posts its whole list of messages with each request. This file finds out which logged messages stay before
// the ones that the user is sending now. For example, the log has u1 a1 u2 a2:
//
//   posted             the user has                       kept
//   u1 a1 u2 a2 u3     written a new message              u1 a1 u2 a2
//   u1 a1 u2'          reworded u2, which keeps its id    u1 a1
//   u1 a1 u2           asked for another reply            u1 a1
//   u1 a1 u3           gone back to the first turn        u1 a1
//
// The last list can also come from a tab that has never received u2. `returnPointOf` tells the two apart.
import { hasMessage } from "./turns.js";
import { returnPointIfShown } from "./posted-turn-removal.js";
/** @import { Json } from "../types.js" */
/** @import { Version, List, Rules, ThreadState } from "./posted-messages-plan.js" */

/**
 * Returns the branch that a list continues, and the messages that it keeps before its new ones.
 * @template {Version} V a branch, with its messages in `logged`
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 */
export function cutOf(list, state, rules) {
  const { newest, edited = newest.logged, isDeleted } = state;
  const returnPoint = list.sending.length > 0 ? returnPointOf(list, state, rules) : undefined;
  const parent = returnPoint?.parent ?? newest;
  let messages = edited;
  if (returnPoint?.end !== undefined) {
    messages = parent.logged.slice(0, returnPoint.end);
  } else if (newest.logged.length === 0 && !isDeleted) {
    // The chat may have begun before the app used runlog. The empty thread then imports its messages from the list.
    messages = list.oldChat?.() ?? edited;
  }
  return { parent, kept: messages.slice(0, editIndexIn(messages, list)) };
}

/**
 * If the user has gone back to an earlier turn, returns its branch and the index at which it ends.
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @param {Rules} rules
 * @returns {{ parent: V, end?: number } | undefined}
 */
function returnPointOf(list, state, { removesTurns }) {
  const { newest, followed } = state;
  if (removesTurns === "never") return undefined;
  if (removesTurns === "always") return followed && { parent: followed, end: list.endIn(followed.logged) };
  // The third rule, "ifShown", has to guess. That is needless if the id of a message tells where the edit is.
  const isLocatedById =
    hasMessage(newest.logged, list.sending.at(-1)?.id) || editIndexIn(newest.logged, list) !== undefined;
  // The guess is that the user has removed the missing turns only if this tab has received them.
  return isLocatedById ? undefined : returnPointIfShown(list, state);
}

/**
 * Returns the index of the logged message that the user has reworded, or whose reply is to be regenerated. It returns
 * undefined if there is none.
 * @param {Json[]} messages
 * @param {List} list
 */
function editIndexIn(messages, { sending, resume }) {
  for (const message of sending) {
    const at = messages.findIndex(({ id }) => id === message.id);
    if (at < 0) continue;
    // A list that ends with a logged message asks for another reply. But if it has decisions, and the message has no
    // reply yet, it only cancels an interrupt.
    const regenerates =
      message === sending.at(-1) && (!resume?.length || messages.slice(at).some(({ role }) => role === "assistant"));
    if (regenerates || textOf(message) !== textOf(messages[at])) return at;
  }
  return undefined;
}

const textOf = (/** @type {Json} */ { content }) =>
  Array.isArray(content) ? content.map(({ text }) => text ?? "").join("") : content;
