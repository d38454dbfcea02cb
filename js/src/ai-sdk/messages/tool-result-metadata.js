// An AG-UI tool result has only a content, which is usually a string. The AI SDK also distinguishes errors, denials,
// texts and JSON values. Flags in the metadata of the result keep these differences. This file writes and reads them.
import { tryParseJson } from "../../json.js";

/**
 * The error that frontends and models get for a call without a result. It is never stored, because the real result can
 * still come. Saved rows have this text, so do not reword it.
 */
export const noResultText = "This call has no result. It may have had an effect.";

/**
 * Returns the metadata for a tool's result. It flags a string that a reader could mistake for JSON.
 * @param {unknown} output
 */
export const outputMetadata = (output) =>
  typeof output === "string" && tryParseJson(output) !== undefined ? { "runlog.text": true } : undefined;

/**
 * Returns what a tool message or a TOOL_CALL_RESULT means for the part of its call.
 * @param {any} result
 * @returns {{ state: "output-denied" | "output-error" | "output-available", errorText?: string, output?: unknown }}
 */
export function resultState({ content, metadata, error }) {
  if (metadata?.denied) return { state: "output-denied" };
  if (typeof error === "string") return { state: "output-error", errorText: error };
  if (metadata?.failed || metadata?.interrupted)
    return { state: "output-error", errorText: typeof content === "string" ? content : JSON.stringify(content) };
  const mayBeJson = typeof content === "string" && !metadata?.["runlog.text"];
  const output = mayBeJson ? tryParseJson(content) : undefined;
  return { state: "output-available", output: output === undefined ? content : output };
}
