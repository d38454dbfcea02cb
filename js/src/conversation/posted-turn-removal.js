// A frontend posts its whole list of messages. If the list lacks logged turns, the user may have removed them, or the
// tab may only be behind other tabs. This file decides that by the rule "ifShown": a user can remove only what the tab
// has received.
//
// For example, the log has u1 a1 u2 a2, and a tab posts u1 a1 u3. `list.earlier` is u1 a1, and `list.sending` is u3. If
// the tab has received a2, the user has gone back, and u3 follows a1. If it has received only a1, u3 follows a2.
//
// Up to three branches of the thread are known, each with its messages in `logged`:
//   - `newest`: the thread's current branch.
//   - `shown`: the branch of the last run that this tab has received.
//   - `followed`: the branch that has the last turn of `list.earlier`.
import { isUser, hasMessage, lastTurnOf, turnIn } from "./turns.js";
import { firstRemovedMessageId } from "./posted-queue-edits.js";
/** @import { Version, List, ThreadState } from "./posted-messages-plan.js" */

/**
 * If the user has gone back to an earlier turn, returns its branch and the index at which it ends.
 * @template {Version} V
 * @param {List} list
 * @param {ThreadState<V>} state
 * @returns {{ parent: V, end: number } | undefined}
 */
export function returnPointIfShown(list, state) {
  const { newest, followed } = state;
  // While the tab's last run is queued, it has no branch. The newest one then counts as shown if the user has removed
  // one of its messages.
  const shown = state.shown ?? (hasMessage(newest.logged, firstRemovedMessageId(list, state)) ? newest : undefined);
  if (!shown?.logged.some(isUser)) return undefined; // the tab had no turn to remove
  if (hasMissedReply(list, shown, state)) return undefined;

  const lastUserMessage = list.earlier.findLast(isUser);
  // The user has removed all turns. What comes before them, such as a greeting, stays.
  if (!lastUserMessage) return { parent: newest, end: Math.max(0, newest.logged.findIndex(isUser)) };

  // `endIn` finds the last turn of `list.earlier`. Another branch is taken only if the shown one lacks that turn.
  const parent = followed && list.endIn(shown.logged) === undefined ? followed : shown;
  const end = turnIn(parent.logged, lastUserMessage)?.end;
  const removesNothing = end === parent.logged.length && (parent === shown || parent === newest);
  return end === undefined || removesNothing ? undefined : { parent, end };
}

/**
 * Reports whether the tab has only missed the last reply, for example after a lost connection. The log then has u1 a1,
 * and the tab posts u1 u2. No reply separates the two, so both are in `sending`.
 * @param {List} list
 * @param {Version} shown
 * @param {ThreadState} state
 */
function hasMissedReply({ sending }, shown, { thread, newest }) {
  const [userMessage, ...reply] = lastTurnOf(shown.logged);
  // u1 can be the last user message of the shown branch or of the newest one. The second test also passes if both of
  // its messages are absent.
  const resendsShownMessage = hasMessage(sending.slice(0, -1), userMessage.id);
  const followsNewestMessage = newest.logged.findLast(isUser)?.id === sending.at(-2)?.id;
  if (!resendsShownMessage && !followsNewestMessage) return false;
  // If the tab has received a finished reply with text, the user has removed it on purpose.
  const isRemoved =
    shown === newest && !thread.activeRun && reply.some(({ role, content }) => role === "assistant" && content);
  // Even then a reply with tool calls counts as missed, because a model that forgets a call would make it again.
  return !isRemoved || reply.some(({ toolCalls }) => toolCalls?.length);
}
