// If a run is stopped or its host dies, TanStack AI does not save the unfinished reply. The log still has it, so the
// message store adds it when it loads the thread.
import { readThread } from "../cluster/thread-and-branch-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { asSent } from "../conversation/tool-call-ids.js";
import { withJsonArguments } from "./to-tanstack-messages.js";
/** @import { Client, RunInfo } from "../types.js" */

/**
 * Returns the newest run of a thread that is no longer queued. Its ids include the tenant's prefix.
 * @param {Client} log
 * @param {string} threadId
 * @returns {Promise<RunInfo | undefined>}
 */
export async function lastRun(log, threadId) {
  return (await readThread(log._nodes, log._tenant.inCluster(threadId))).runs[0];
}

/**
 * Returns the assistant and tool messages of a run that was cancelled or lost. User messages are not needed, because
 * TanStack saves them before the run begins.
 * @param {Client} log
 * @param {RunInfo} run
 * @returns {Promise<any[]>} in TanStack's form
 */
export async function unsavedMessages(log, { runId, status }) {
  if (status !== "lost" && status !== "cancelled") return [];
  /** @type {{ messages: any[] }} */
  const { messages } = await log._nodes.json(runPath(runId, "/transcript?consistency=linearizable"));
  return messages
    .filter(({ role }) => role === "assistant" || role === "tool")
    .map((message) => withJsonArguments({ ...message, content: message.content ?? null }));
}

/**
 * Appends the messages from a run's log to the saved ones, without duplicates. Ids are not enough to find duplicates:
 * not all versions of TanStack save them, and some models use the same ids in each turn. So the content is compared
 * too, and each saved message can match only one message of the log.
 * @param {any[]} saved
 * @param {any[]} logged the messages from the run's log
 */
export function mergeUnsavedMessages(saved, logged) {
  const merged = [...saved];
  const lastUserIndex = saved.findLastIndex(({ role }) => role === "user");
  /**
   * For each assistant message of the log so far: its index in `merged`.
   * @type {Map<any, number>}
   */
  const indexes = new Map();
  for (const message of logged) {
    if (message.role === "tool") {
      // Add a tool result, unless it already follows the message with its call.
      const hasCall = (/** @type {any} */ candidate) =>
        candidate?.toolCalls?.some((/** @type {any} */ { id }) => id === message.toolCallId);
      const caller = [...indexes.keys()].findLast(hasCall);
      // `at` is the index in `merged` of the message with the call. That is `caller`, if the log has it. Otherwise it
      // is a saved message, or -1 if no message has the call.
      const at = indexes.get(caller) ?? saved.findLastIndex(hasCall);
      const results = merged.slice(at + 1, endOfResults(merged, at));
      // The result needs the id that its call has in `merged`. The transcript adds a suffix to a reused id, but a saved
      // message can have the id as the model has sent it. `asSent` removes the suffix.
      const id = hasCall(merged[at]) ? message.toolCallId : asSent(message.toolCallId);
      if (!results.some(({ toolCallId }) => toolCallId === id)) merged.push({ ...message, toolCallId: id });
    } else {
      // Add an assistant message, unless a saved message that has no match yet is the same.
      const taken = new Set(indexes.values());
      const at = saved.findLastIndex((candidate, i) => !taken.has(i) && isSame(candidate, message, i > lastUserIndex));
      if (at < 0) merged.push(message);
      indexes.set(message, at < 0 ? merged.length - 1 : at);
    }
  }
  return merged;
}

/**
 * Returns where the tool results of the message at `at` end: at the next assistant message, or at the end of the list.
 * @param {any[]} messages
 * @param {number} at
 */
function endOfResults(messages, at) {
  const end = messages.findIndex(({ role }, i) => i > at && role === "assistant");
  return end < 0 ? messages.length : end;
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
  if (loggedCall === undefined || asSent(savedCall.id) !== asSent(loggedCall.id)) return false;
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
