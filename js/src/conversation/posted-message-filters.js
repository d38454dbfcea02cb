// The messages that a frontend posts contain things that do not belong in the log: placeholders and approvals of
// TanStack AI, and fields that must not be trusted. These functions recognize or remove them.
import { tryParseJson } from "../json.js";
/** @import { Json } from "../types.js" */

/** TanStack AI adds such a message when a request fails. */
export const isEmptyReply = (/** @type {Json} */ { role, content, toolCalls }) =>
  role === "assistant" && !content && !toolCalls?.length;

/**
 * Reports whether a message is the result of a tool call. TanStack AI also sends an approval as a tool message. That
 * one has `pendingExecution` in its content, and is not a result.
 */
export const isResult = (/** @type {Json} */ { role, toolCallId, content }) =>
  role === "tool" && typeof toolCallId === "string" && !tryParseJson(content)?.pendingExecution;

/**
 * Returns a message with only the fields of AG-UI. Other fields are not safe: TanStack AI would read approvals from
 * `parts`. It also removes the two metadata keys with which a node marks messages that it has made itself: a summary,
 * and a copy of the conversation for another run (an envelope).
 * @param {Json} message
 */
export function withoutExtras({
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
