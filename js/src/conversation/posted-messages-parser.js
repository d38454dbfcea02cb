// Turns the AG-UI messages that a frontend has posted into the `List` on which posted-messages-plan.js works: the user
// messages that are being sent now, the earlier messages, and functions that compare them with the log.
//
// Libraries split and join the messages of a reply in their own ways. So the list is compared with the log by turns: a
// turn is a user message and all messages up to the next one.
import { withoutReuseSuffix } from "./tool-call-ids.js";
import { isUser, lastTurnOf, turnIn } from "./turns.js";
import { isEmptyReply } from "./posted-message-filters.js";
import { resultsFor } from "./posted-result-matching.js";
import { oldChatOf } from "./old-chat-import.js";
/** @import { Json } from "../types.js" */

/**
 * Reads the input of `submit`. The user messages at its end are those that the user is sending now.
 * @param {{ messages: readonly Json[], resume?: Json[] }} input
 * @param {string} [shownRunId] the last run that the frontend has received
 * @returns {import("./posted-messages-plan.js").List}
 */
export function listOf({ messages, resume }, shownRunId) {
  // A frontend may not write instructions. Empty replies are dropped, too. But one at the very end stays, so the user
  // message before it does not count as being sent now.
  const list = messages
    .filter(({ role }) => role !== "system" && role !== "developer")
    .filter((message, i, { length }) => i === length - 1 || !isEmptyReply(message));
  // For [user 1, reply, user 2, user 3], `sendingStart` is 2. It is 0 if the list has only user messages.
  const sendingStart = list.findLastIndex((message) => !isUser(message)) + 1;
  const earlier = list.slice(0, sendingStart);
  const sending = list.slice(sendingStart);
  return {
    sending,
    earlier,
    resume,
    shownRunId,
    // Compares the last message that is being sent with its copy in the thread's queue.
    compare: ({ content }) => (JSON.stringify(content) === JSON.stringify(sending.at(-1)?.content) ? "same" : "edited"),
    endIn: (logged) => endIn(logged, lastTurnOf(earlier)),
    resultsFor: ({ logged }) => resultsFor(logged, earlier),
    // A chat can have begun before the app used runlog. An empty thread then imports the earlier messages.
    oldChat: sendingStart > 0 ? () => oldChatOf(earlier) : undefined,
  };
}

/**
 * Returns the index in `logged` after a posted turn, or undefined if the log lacks that turn or has another reply in
 * it. Two replies count as the same if they share the id of a message.
 * @param {Json[]} logged
 * @param {Json[]} posted
 */
function endIn(logged, [userMessage, ...reply]) {
  // The posted list has no earlier turn, so it ends at the very start of the log.
  if (!userMessage) return 0;
  const turn = turnIn(logged, userMessage);
  // Results are not compared, because their ids can follow from those of their calls, which models reuse.
  const ids = new Set(reply.filter(({ role }) => role !== "tool").map(({ id }) => withoutReuseSuffix(id)));
  return turn?.reply.some(({ id }) => ids.has(withoutReuseSuffix(id))) ? turn.end : undefined;
}
