// Makes the TOOL_CALL_RESULT of the log from the two forms in which TanStack's `chat` shows a result: the argument of
// the hook `onAfterToolCall`, and the chunk that it yields later.
import { resultEvent, toolFailedText } from "../events.js";
import { shownTextOf } from "../records/failed-tool-results.js";
import { withPartsMark } from "./to-tanstack-messages.js";
/** @import { Json } from "../types.js" */

/**
 * Returns the chunk that `chat` will yield for a result, or undefined if the result or its metadata is not JSON.
 * @param {Json} info the argument of `onAfterToolCall`. After an error, it has a `result` only from middleware
 * @returns {Json | undefined}
 */
export function chunkOf(info) {
  const { toolCallId, ok, error } = info;
  const result = "result" in info ? info.result : { error: error instanceof Error ? error.message : "Unknown error" };
  const isText = typeof result === "string";
  const marks = { ...(!ok && { state: "output-error" }), ...(isText && { toolResultKind: "text" }) };
  try {
    const content = isText ? result : JSON.stringify(result);
    const metadata = JSON.parse(JSON.stringify({ ...info.metadata, tanstack: unlessEmpty(marks) }));
    return content === undefined ? undefined : { toolCallId, content, metadata: unlessEmpty(metadata) };
  } catch {
    return undefined; // `chat` decides what becomes of it
  }
}

/**
 * Returns what readers get of the result of a call whose tool has thrown. Middleware can have replaced that result, but
 * its text can still quote the exception.
 * @param {Json} result an event from `resultOf`
 * @param {any} error
 */
export function withoutException(result, error) {
  const text = shownTextOf(error);
  if (text === error?.message) return result; // nothing of the exception is private
  const content = text === toolFailedText ? text : JSON.stringify({ error: text });
  return resultEvent(result.toolCallId, content, { failed: true, tanstack: { state: "output-error" } });
}

/** @param {object} fields */
const unlessEmpty = (fields) => (Object.keys(fields).length > 0 ? fields : undefined);

/**
 * Converts TanStack's chunk with a tool result into the event that the log stores.
 * @param {any} chunk
 * @param {boolean} [isDenied] whether a decision has denied the call, even if the chunk does not say so
 */
export function resultOf({ toolCallId, content, metadata }, isDenied) {
  const { state, toolResultOutcome } = metadata?.tanstack ?? {};
  let outcome;
  if (isDenied || toolResultOutcome === "denied") outcome = { denied: true };
  else if (state === "output-error") outcome = { failed: true };
  // `withPartsMark` flags a result that is a list of parts with files.
  return resultEvent(toolCallId, content, outcome ? { ...metadata, ...outcome } : withPartsMark(content, metadata));
}
