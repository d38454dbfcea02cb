// Reads the list of AG-UI messages that a frontend has posted, for the rules in posted-messages-plan.js. Libraries
// split and join the messages of a reply in their own ways. So the list is compared with the log by turns: a turn is a
// user message and all messages up to the next one.
//
// `posted` has messages from the frontend's list, and `logged` has those in the log. Their ids can differ: if a model
// uses the id `c1` twice, the log calls the second one `c1--2`, while the frontend can still have `c1`. `asSent`
// removes such a suffix, and so returns the id as the model has sent it.
//
// This file also finds the tool results that the frontend has posted, and prepares an old chat for its import.
import { tryParseJson } from "../json.js";
import { asSent } from "./call-ids.js";
import { hasMessage, isUser, lastTurnOf, turnIn } from "./posted-messages-plan.js";
/** @import { Json } from "../types.js" */

/** The roles that a frontend may write. It may not write instructions, or activities such as a summary. */
const roles = ["user", "assistant", "reasoning", "tool"];

/** TanStack AI adds such a message when a request fails. */
const isEmptyReply = (/** @type {Json} */ { role, content, toolCalls }) =>
  role === "assistant" && !content && !toolCalls?.length;
/**
 * Reports whether a message is the result of a tool call. TanStack AI also sends an approval as a tool message. That
 * one has `pendingExecution` in its content, and is not a result.
 */
const isResult = (/** @type {Json} */ { role, toolCallId, content }) =>
  role === "tool" && typeof toolCallId === "string" && !tryParseJson(content)?.pendingExecution;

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
    // The last posted message is in the thread's queue already. `compare` gets that copy, and tells a retry from an
    // edit.
    compare: ({ content }) => (JSON.stringify(content) === JSON.stringify(sending.at(-1)?.content) ? "same" : "edited"),
    // Finds where the last turn before the new messages ends in a logged branch.
    endIn: (logged) => endIn(logged, lastTurnOf(earlier)),
    resultsFor: ({ logged }) => resultsFor(logged, earlier),
    // Returns the messages that an empty thread imports. It is missing if the list has no earlier messages.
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
  const ids = new Set(reply.filter(({ role }) => role !== "tool").map(({ id }) => asSent(id)));
  return turn?.reply.some(({ id }) => ids.has(asSent(id))) ? turn.end : undefined;
}

/**
 * Returns the posted results of the calls that have none in the log. Each comes with `caller`, the logged message that
 * has made the call.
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
 * nth result with that id in the turn belongs to the nth call. Example: the logged turn has the calls `c1` and `c1--2`,
 * and the posted turn has two results for `c1`. The second of them belongs to `c1--2`.
 * @param {string} callId
 * @param {Json[]} logged the messages up to the call
 * @param {Json[]} posted
 */
function resultOf(callId, logged, posted) {
  // Reports whether an id equals that of the wanted call, apart from the suffix that the log adds to a reused id.
  const isSameCallId = (/** @type {string} */ id) => asSent(id) === asSent(callId);
  // Returns those messages that are results with such an id.
  const resultsIn = (/** @type {Json[]} */ messages) =>
    messages.filter((message) => isSameCallId(String(message.toolCallId)) && isResult(message));

  // Find the turn of the call in both lists. Each start is the index after the turn's user message. A search that finds
  // nothing gives -1, so a start of 0 means that the list lacks that message.
  const userMessage = logged.findLast(isUser);
  const loggedStart = logged.findLastIndex(isUser) + 1;
  const postedStart = posted.findIndex(({ id }) => id === userMessage?.id) + 1;
  // The frontend has other user messages, but not this one. So another tab has sent the turn, and the frontend has no
  // result for it.
  if (userMessage && postedStart === 0 && posted.some(isUser)) return undefined;

  // Returns the ids of the tool calls in some messages that have the same id as the wanted call, in their order.
  const callsIn = (/** @type {Json[]} */ messages) =>
    messages
      .flatMap(({ toolCalls }) => toolCalls ?? [])
      .map(({ id }) => id)
      .filter(isSameCallId);
  // A result can be posted after later turns. So search from the call's turn up to the first later turn in which the
  // model uses the id again, because results after that belong to the newer call. Example:
  //
  //   0: user message   1: call c1   2: user message   3: result c1   4: call c1   5: result c1
  //
  // For the first call, `postedStart` is 1, `nextTurnAt` is 2 and `reuseAt` is 4. So only the result at 3 counts.
  // `nextTurnAt` is -1 without a later turn, and `reuseAt` is -1 without a reuse. The search then goes to the end.
  const nextTurnAt = posted.findIndex((message, i) => i >= postedStart && isUser(message));
  const reuseAt = posted.findIndex((message, i) => nextTurnAt >= 0 && i > nextTurnAt && callsIn([message]).length > 0);
  const results = resultsIn(posted.slice(postedStart, reuseAt < 0 ? undefined : reuseAt));

  // A result with the log's unique id is certainly the right one. Otherwise the order decides.
  const hasUniqueId = callId !== asSent(callId);
  const exactMatch = results.find(({ toolCallId }) => hasUniqueId && toolCallId === callId);
  // The number of calls with the same id that precede this call in its logged turn.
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
 * Returns a message with only the fields of AG-UI. Other fields are not safe: TanStack AI would read approvals from
 * `parts`. It also removes the two metadata keys with which a node marks messages that it has made itself: a summary,
 * and a copy of the conversation for another run (an envelope).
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
