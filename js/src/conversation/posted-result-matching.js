// A frontend runs some tools itself, and posts their results in its list of messages. This file matches those results
// with the open tool calls in the log.
//
// Models reuse the ids of calls. The log then calls the second `c1` `c1--2`, while the frontend can still have `c1`.
import { withoutReuseSuffix } from "./tool-call-ids.js";
import { hasMessage, isUser } from "./turns.js";
import { isResult, withoutExtras } from "./posted-message-filters.js";
/** @import { Json } from "../types.js" */

/**
 * Returns the posted results of the calls that have none in the log. Each comes with `caller`, the logged message that
 * has made the call.
 * @param {Json[]} logged
 * @param {Json[]} posted
 */
export function resultsFor(logged, posted) {
  const callsWithResult = new Set(logged.map(({ toolCallId }) => toolCallId));
  const results = [];
  for (const [at, caller] of logged.entries()) {
    for (const { id: toolCallId } of caller.toolCalls ?? []) {
      if (callsWithResult.has(toolCallId)) continue;
      const result = findResult(toolCallId, logged.slice(0, at + 1), posted);
      if (!result) continue;
      // The node ignores a message whose id it already has, so such a result gets a new id.
      const id = hasMessage(logged, result.id) ? `${toolCallId}-result` : result.id;
      results.push({ caller, result: withoutExtras({ ...result, id, toolCallId }) });
    }
  }
  return results;
}

/**
 * Finds the posted result of a call. A result with the log's unique id is certainly the right one. Otherwise the nth
 * result with a reused id belongs to the nth call: if the logged turn has the calls `c1` and `c1--2`, and the posted
 * turn has two results for `c1`, the second belongs to `c1--2`.
 * @param {string} callId
 * @param {Json[]} logged the messages up to the call
 * @param {Json[]} posted
 */
function findResult(callId, logged, posted) {
  const userMessage = logged.findLast(isUser);
  // `posted` has user messages, but not the one that led to the call. So it cannot have the call's result.
  const isTurnOfOtherTab = userMessage && !hasMessage(posted, userMessage.id) && posted.some(isUser);
  if (isTurnOfOtherTab) return undefined;
  const results = untilIdIsReused(callId, messagesAfter(userMessage, posted)).filter(
    (message) => withoutReuseSuffix(String(message.toolCallId)) === withoutReuseSuffix(callId) && isResult(message),
  );
  const hasUniqueId = callId !== withoutReuseSuffix(callId);
  const exactMatch = results.find(({ toolCallId }) => hasUniqueId && toolCallId === callId);
  const loggedReply = logged.slice(logged.findLastIndex(isUser) + 1);
  // The position among the reply's calls with this id selects the result: the first for `c1`, the second for `c1--2`.
  return exactMatch ?? results[callIdsLike(callId, loggedReply).indexOf(callId)];
}

/**
 * Returns the messages after a user message, or all if they lack it.
 * @param {Json | undefined} userMessage
 * @param {Json[]} messages
 */
const messagesAfter = (userMessage, messages) =>
  messages.slice(messages.findIndex(({ id }) => id === userMessage?.id) + 1);

/**
 * Returns the messages that can have the result of a call. A result can be posted after later turns. But once a later
 * turn uses the id again, further results belong to that newer call. Here, only the messages before the bar remain:
 *
 *     call c1, user message, result c1 | call c1, result c1
 * @param {string} callId
 * @param {Json[]} messages from the reply with the call on
 */
function untilIdIsReused(callId, messages) {
  let isLaterTurn = false;
  for (const [at, message] of messages.entries()) {
    if (isLaterTurn && callIdsLike(callId, [message]).length > 0) return messages.slice(0, at);
    isLaterTurn ||= isUser(message);
  }
  return messages;
}

/**
 * Returns the ids of those calls in some messages for which the model has sent the same id as for `callId`.
 * @param {string} callId
 * @param {Json[]} messages
 */
const callIdsLike = (callId, messages) =>
  messages
    .flatMap(({ toolCalls }) => toolCalls ?? [])
    .map(({ id }) => id)
    .filter((id) => withoutReuseSuffix(id) === withoutReuseSuffix(callId));
