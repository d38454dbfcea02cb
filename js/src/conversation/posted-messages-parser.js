// Reads the list of AG-UI messages that a frontend has posted, for the rules in posted-messages-plan.js. Libraries
// split and join the messages of a reply in their own ways. So the list is compared with the log by turns: a turn is a
// user message and all messages up to the next one.
import { tryParseJson } from "../json.js";
import { asSent } from "./call-ids.js";
import { hasMessage, isUser, lastTurnOf, turnIn } from "./posted-messages-plan.js";
/** @import { Json } from "../types.js" */

/** The roles that a frontend may write. It may not write instructions, or activities such as a summary. */
const roles = ["user", "assistant", "reasoning", "tool"];

/** TanStack AI adds such a message when a request fails. */
const isEmptyReply = (/** @type {Json} */ { role, content, toolCalls }) =>
  role === "assistant" && !content && !toolCalls?.length;
/** With `pendingExecution`, a tool message is an approval of TanStack AI. */
const isResult = (/** @type {Json} */ { role, toolCallId, content }) =>
  role === "tool" && typeof toolCallId === "string" && !tryParseJson(content)?.pendingExecution;

/**
 * Reads the input of `submit`. The user messages at its end are those that the user is sending now.
 * @param {{ messages: readonly Json[], resume?: Json[] }} input
 * @param {string} [shownRunId]
 * @returns {import("./posted-messages-plan.js").List}
 */
export function listOf({ messages, resume }, shownRunId) {
  // A frontend may not write instructions. Empty replies are dropped, too. But one at the very end stays, so the user
  // message before it does not count as being sent now.
  const list = messages
    .filter(({ role }) => role !== "system" && role !== "developer")
    .filter((message, i, { length }) => i === length - 1 || !isEmptyReply(message));
  const sendingStart = list.findLastIndex((message) => !isUser(message)) + 1;
  const earlier = list.slice(0, sendingStart);
  const sending = list.slice(sendingStart);
  return {
    sending,
    earlier,
    resume,
    shownRunId,
    compare: ({ content }) => (JSON.stringify(content) === JSON.stringify(sending.at(-1)?.content) ? "same" : "edited"),
    endIn: (logged) => endIn(logged, lastTurnOf(earlier)),
    resultsFor: ({ logged }) => resultsFor(logged, earlier),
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
  if (!userMessage) return 0;
  const turn = turnIn(logged, userMessage);
  // Results are not compared, because their ids can follow from those of their calls, which models reuse.
  const ids = new Set(reply.filter(({ role }) => role !== "tool").map(({ id }) => asSent(id)));
  return turn?.reply.some(({ id }) => ids.has(asSent(id))) ? turn.end : undefined;
}

/**
 * Returns the posted results of the calls that have none in the log.
 * @param {Json[]} logged
 * @param {Json[]} posted
 */
function resultsFor(logged, posted) {
  const withResult = new Set(logged.map(({ toolCallId }) => toolCallId));
  return logged.flatMap((caller, at) =>
    (caller.toolCalls ?? []).flatMap((/** @type {Json} */ { id: toolCallId }) => {
      const result = !withResult.has(toolCallId) && resultOf(toolCallId, logged.slice(0, at + 1), posted);
      if (!result) return [];
      // The node ignores a message whose id it already has, so such a result gets a new id.
      const id = hasMessage(logged, result.id) ? `${toolCallId}-result` : result.id;
      return { caller, result: withoutExtras({ ...result, id, toolCallId }) };
    }),
  );
}

/**
 * Finds the posted result of a call. If the model has used an id again, only the log may have made it unique. Then the
 * nth result with that id in the turn belongs to the nth call.
 * @param {string} callId
 * @param {Json[]} logged the messages up to the call
 * @param {Json[]} posted
 */
function resultOf(callId, logged, posted) {
  // `asSent` removes the suffix with which the log makes a reused id unique.
  const isSameCallId = (/** @type {string} */ id) => asSent(id) === asSent(callId);
  const resultsIn = (/** @type {Json[]} */ messages) =>
    messages.filter((message) => isSameCallId(String(message.toolCallId)) && isResult(message));

  // Find the turn of the call in both lists. If the posted list lacks its user message, another tab has sent that turn.
  const userMessage = logged.findLast(isUser);
  const loggedStart = logged.findLastIndex(isUser) + 1;
  const postedStart = posted.findIndex(({ id }) => id === userMessage?.id) + 1;
  if (userMessage && postedStart === 0 && posted.some(isUser)) return undefined;

  const callsIn = (/** @type {Json[]} */ messages) =>
    messages
      .flatMap(({ toolCalls }) => toolCalls ?? [])
      .map(({ id }) => id)
      .filter(isSameCallId);
  // A late result can follow later turns, up to the first of them that uses the id again.
  const nextTurnAt = posted.findIndex((message, i) => i >= postedStart && isUser(message));
  const reuseAt = posted.findIndex((message, i) => nextTurnAt >= 0 && i > nextTurnAt && callsIn([message]).length > 0);
  const results = resultsIn(posted.slice(postedStart, reuseAt < 0 ? undefined : reuseAt));

  // A result with the log's unique id is certainly the right one. Otherwise the order decides.
  const hasUniqueId = callId !== asSent(callId);
  const exactMatch = results.find(({ toolCallId }) => hasUniqueId && toolCallId === callId);
  const position = callsIn(logged.slice(loggedStart)).indexOf(callId);
  return exactMatch ?? results[position];
}

/**
 * Returns the messages that an empty thread imports from a list. Only calls with a result stay, and only results with a
 * call. A host could run a call without a result, and providers reject a result without its call.
 * @param {Json[]} posted
 */
function oldChatOf(posted) {
  // The set drops exact duplicates, as the node does.
  const texts = new Set(
    posted.filter(({ role }) => roles.includes(role)).map((message) => JSON.stringify(withoutExtras(message))),
  );
  /** @type {Json[]} */
  const messages = [...texts].map((text) => JSON.parse(text));

  // Pair each result with the newest open call of its id. `open` maps ids to calls, and `paired` gets both objects of
  // each pair.
  const open = new Map();
  const paired = new Set();
  for (const message of messages) {
    for (const call of message.toolCalls ?? []) open.set(call.id, call);
    if (!open.has(message.toolCallId) || !isResult(message)) continue;
    paired.add(message).add(open.get(message.toolCallId));
    open.delete(message.toolCallId);
  }

  // Drop the unpaired results and calls, and then the replies of which nothing is left.
  return messages
    .filter((message) => message.role !== "tool" || paired.has(message))
    .map(({ toolCalls, ...message }) => {
      const withResult = toolCalls?.filter((/** @type {Json} */ call) => paired.has(call));
      return withResult?.length ? { ...message, toolCalls: withResult } : message;
    })
    .filter((message) => !isEmptyReply(message));
}

/**
 * Returns a message with only the fields of AG-UI, and without the marks of a node. TanStack AI would read approvals
 * from `parts`.
 * @param {Json} message
 */
function withoutExtras({
  id,
  role,
  name,
  content,
  toolCalls,
  toolCallId,
  error,
  encryptedValue,
  subagentRunId,
  metadata,
}) {
  const unmarked = metadata ? { ...metadata, "runlog.summary": undefined, "runlog.envelope": undefined } : undefined;
  return { id, role, name, content, toolCalls, toolCallId, error, encryptedValue, subagentRunId, metadata: unmarked };
}
