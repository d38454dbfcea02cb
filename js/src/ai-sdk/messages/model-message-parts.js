// The AI SDK has one form of a part for frontends (UI messages), and another for models. This file converts single
// parts from the first form into the second.
import { noResultText } from "./tool-result-metadata.js";
import { defined } from "./ui-message-parts.js";

/**
 * Returns what a model gets of a part that is not a call. It gets no sources.
 * @param {any} part
 * @returns {object[]}
 */
export function contentOf(part) {
  const { type, providerMetadata: providerOptions } = part;
  switch (type) {
    case "text":
    case "reasoning":
      return [defined({ type, text: part.text, providerOptions })];
    case "file":
    case "reasoning-file": {
      const { url, mediaType, filename, providerReference: reference } = part;
      const data = reference ? { type: "reference", reference } : new URL(url);
      return [defined({ type, data, mediaType, filename, providerOptions })];
    }
    case "custom":
      return [defined({ type, kind: part.kind, providerOptions })];
    default:
      return [];
  }
}

/**
 * Returns the part of a model message for a tool call.
 * @param {any} part of a UI message
 * @param {string} toolName
 */
export function toolCallPart({ toolCallId, state, input, providerExecuted, callProviderMetadata }, toolName) {
  // If the model's input was not a valid object, the UI message has it as raw text. The model gets `{}` for it.
  const isInvalid = state === "output-error" && typeof input !== "object";
  return defined({
    type: "tool-call",
    toolCallId,
    toolName,
    input: isInvalid ? {} : input,
    providerExecuted,
    providerOptions: callProviderMetadata,
  });
}

/**
 * Returns the outcome of a call as the model gets it. The tool's `toModelOutput` can return a promise.
 * @param {any} part
 * @param {any} tool
 */
export function outputOf({ state, toolCallId, input, output, errorText, approval, providerExecuted }, tool) {
  if (state === "output-denied") return defined({ type: "execution-denied", reason: approval.reason });
  if (state === "output-error") return { type: providerExecuted ? "error-json" : "error-text", value: errorText };
  if (state !== "output-available") return { type: "error-text", value: noResultText };
  const customOutput = tool?.toModelOutput?.({ toolCallId, input, output });
  return customOutput ?? { type: typeof output === "string" ? "text" : "json", value: asJson(output) };
}

/**
 * Converts an output as the SDK does. A BigInt would fail each later run of the thread, so it becomes a string.
 * @param {unknown} output
 */
const asJson = (output) =>
  JSON.parse(JSON.stringify(output ?? null, (_, value) => (typeof value === "bigint" ? String(value) : value)));
