// Adds the messages of a stopped run from the log to those that TanStack AI has saved, without duplicates:
//
//   saved:   user "Weather?", assistant calls c1
//   logged:                   assistant calls c1, result of c1, assistant "It rai"
//   merged:  user "Weather?", assistant calls c1, result of c1, assistant "It rai"
//
// Ids are not enough to find duplicates: not all versions of TanStack save them, and some models use the same ids in
// each turn. So the content is compared too, and each saved message can match only one logged message.
import { withoutReuseSuffix } from "../conversation/tool-call-ids.js";

/**
 * @param {any[]} saved
 * @param {any[]} logged the messages from the run's log
 */
export function mergeUnsavedMessages(saved, logged) {
  const merged = [...saved];
  const lastUserIndex = saved.findLastIndex(({ role }) => role === "user");
  /** @type {Map<any, number>} for each logged assistant message so far, its index in `merged` */
  const indexes = new Map();

  /** @param {any} message */
  function addAssistantMessage(message) {
    const taken = new Set(indexes.values());
    const at = saved.findLastIndex((candidate, i) => !taken.has(i) && isSame(candidate, message, i > lastUserIndex));
    if (at < 0) merged.push(message);
    indexes.set(message, at < 0 ? merged.length - 1 : at);
  }

  /** @param {any} result */
  function addToolResult(result) {
    const hasCall = (/** @type {any} */ candidate) =>
      candidate?.toolCalls?.some((/** @type {any} */ { id }) => id === result.toolCallId);
    const loggedCaller = [...indexes.keys()].findLast(hasCall);
    const callerAt = indexes.get(loggedCaller) ?? saved.findLastIndex(hasCall); // -1 if no message has the call
    // The log adds a suffix to a reused id. The saved copy of the caller can have the id as the model has sent it.
    const id = hasCall(merged[callerAt]) ? result.toolCallId : withoutReuseSuffix(result.toolCallId);
    const isDuplicate = messagesUntilNextReply(merged, callerAt + 1).some(({ toolCallId }) => toolCallId === id);
    if (!isDuplicate) merged.push({ ...result, toolCallId: id });
  }

  for (const message of logged) {
    if (message.role === "tool") addToolResult(message);
    else addAssistantMessage(message);
  }
  return merged;
}

/**
 * Returns the messages from an index up to the next assistant message.
 * @param {any[]} messages
 * @param {number} start
 */
function messagesUntilNextReply(messages, start) {
  const end = messages.findIndex(({ role }, i) => i >= start && role === "assistant");
  return messages.slice(start, end < 0 ? messages.length : end);
}

/**
 * Reports whether a saved message and a message of the log are the same. The saved text can be only the beginning.
 * @param {any} saved
 * @param {any} logged
 * @param {boolean} isRecent whether the saved message follows the last user message
 */
function isSame(saved, logged, isRecent) {
  const savedCall = saved.toolCalls?.[0];
  const loggedCall = logged.toolCalls?.[0];
  if (saved.role !== "assistant") return false;
  // A tool call without a `parentMessageId` gets a message with the call's own id. Such an id proves nothing, because
  // models repeat call ids.
  const hasSameId = saved.id === logged.id && logged.id !== loggedCall?.id;

  // The saved message is only text. Without the same id, equal texts count only within the last turn.
  if (!savedCall) return hasSameId ? isStartOf(saved, logged) : isRecent && hasOnlySameText(saved, logged);

  // The saved message has tool calls, so compare the first call of each message.
  if (!isRecent && !hasSameId) return false;
  if (!hasSameIdAndTool(savedCall, loggedCall)) return false;
  return hasSameId || withoutSpaces(savedCall.function.arguments) === withoutSpaces(loggedCall.function.arguments);
}

/**
 * @param {any} savedCall
 * @param {any} loggedCall
 */
function hasSameIdAndTool(savedCall, loggedCall) {
  if (loggedCall === undefined || withoutReuseSuffix(savedCall.id) !== withoutReuseSuffix(loggedCall.id)) return false;
  return savedCall.function?.name === loggedCall.function.name;
}

/**
 * Reports whether the text of a saved message is the beginning of the logged one. Other content is not compared.
 * @param {any} saved
 * @param {any} logged
 */
const isStartOf = (saved, logged) =>
  typeof saved.content !== "string" || (logged.content ?? "").startsWith(saved.content);

/**
 * @param {any} saved
 * @param {any} logged
 */
const hasOnlySameText = (saved, logged) => !logged.toolCalls?.[0] && saved.content === logged.content;

/** @param {string} args */
const withoutSpaces = (args) => args?.replace(/\s/g, "");
