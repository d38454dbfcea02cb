// TanStack's `chat` expects the decisions of a resume to be about the newest turn. In a thread, the interrupts of
// several turns can be open. The functions here adjust the prompt, so that an older turn can be resumed.
/** @import { History, Json } from "../types.js" */

/**
 * Gives the open tool calls of the turns that this run does not resume a placeholder result, only in the prompt. `chat`
 * would otherwise reject the resume, because it has no decisions for those calls.
 * @param {History} history
 * @param {Array<{ interruptId: string }>} resume
 * @returns {History["messages"]}
 */
export function withWaitingCallsClosed({ messages, interrupts }, resume) {
  const interruptedRunIds = interrupts
    .filter((entry) => resume.some(({ interruptId }) => interruptId === entry.interruptId))
    .map(({ runId }) => runId);
  if (interruptedRunIds.length === 0) return messages;
  const others = interrupts.filter(({ runId, status }) => !interruptedRunIds.includes(runId) && status !== "resolved");
  const waiting = new Set(others.map(({ interrupt }) => interrupt.toolCallId));
  const idsWithResult = new Set(messages.map(({ toolCallId }) => toolCallId));
  return messages.flatMap((message) => {
    /** @type {Json[]} */
    const open = (message.toolCalls ?? []).filter(
      (/** @type {Json} */ { id, metadata }) => !idsWithResult.has(id) && !metadata?.providerExecuted,
    );
    // If one call of a reply waits in another turn, all open calls of that reply get a placeholder.
    return open.some(({ id }) => waiting.has(id)) ? [message, ...open.map(missingResult)] : [message];
  });
}

/**
 * Returns the placeholder result for an open tool call. Its text is the one that `chat` itself uses.
 * @param {Json} call
 */
const missingResult = ({ id }) => ({
  id: `${id}-result`,
  role: "tool",
  toolCallId: id,
  content: "No result provided",
  error: "No result provided",
});

/**
 * Returns a prompt in which each result follows its call, as providers require. `chat` adds the result of
 * an approved call at the end, also if the conversation has gone on.
 * @param {Json[]} messages
 */
export function withResultsInTheirTurns(messages) {
  /**
   * The messages in groups. A group is one reply with its tool results, or any other single message.
   * @type {Json[][]}
   */
  const groups = [];
  /** @type {Map<string, Json[]>} */
  const groupOfCall = new Map();
  for (const message of messages) {
    let group = message.role === "tool" ? groupOfCall.get(message.toolCallId) : continuedBy(message, groups.at(-1));
    if (!group) {
      group = [];
      groups.push(group);
    }
    group.push(message);
    for (const { id } of message.toolCalls ?? []) groupOfCall.set(id, group);
  }
  return groups.flat();
}

/**
 * Returns `group` if a message continues the reply with which that group begins. `chat` can split one reply into
 * several messages, with the ids `ID`, `ID-segment-1` and so on.
 * @param {Json} message
 * @param {Json[] | undefined} group
 */
function continuedBy({ id }, group) {
  const first = group?.[0].id;
  return first !== undefined && (id === first || id?.startsWith(`${first}-segment-`)) ? group : undefined;
}
