// Removes what an app hides from its frontend: reasoning, sources and the texts of errors. The log and the model keep
// everything.
import { flagOf } from "../options/value-checks.js";
import { withoutItemIds } from "./provider-options-filter.js";

/** @typedef {(piece: any) => any[]} Filter returns what a frontend gets of a chunk, or of a part of a message */

/**
 * The codes of failed runs. The SDK's chunk has no field for them.
 * @type {WeakMap<object, string | undefined>}
 */
const codes = new WeakMap();

/**
 * Returns the chunk for a RUN_ERROR.
 * @param {{ message: string, code?: string }} event
 */
export function errorChunk({ message, code }) {
  const chunk = { type: "error", errorText: message };
  codes.set(chunk, code);
  return chunk;
}

/**
 * Returns the filter for these options. They are those of the SDK's `toUIMessageStream`.
 * @param {import("../../ai-sdk.js").HidingOptions} options
 * @returns {Filter}
 */
export function createFilter({ sendReasoning, sendSources, onError, redactToolErrors }) {
  const showsReasoning = flagOf("sendReasoning", sendReasoning ?? true);
  const showsSources = flagOf("sendSources", sendSources ?? true);
  const redacts = flagOf("redactToolErrors", redactToolErrors ?? Boolean(onError));
  return (piece) => {
    const { type, errorText } = piece;
    if (!showsReasoning && type.startsWith("reasoning")) return [];
    if (!showsSources && type.startsWith("source-")) return [];
    const shown = showsReasoning ? piece : withoutLooseIds(piece);
    const replacesError = type === "error" ? onError : redacts;
    if (errorText === undefined || !replacesError) return [shown];
    const code = codes.get(piece);
    const error = Object.assign(new Error(errorText), code !== undefined && { code });
    return [{ ...shown, errorText: onError?.(error) ?? "An error occurred." }];
  };
}

/**
 * Removes the item ids that are invalid without the hidden reasoning. After a purge, the model gets the reply as the
 * app has saved it, so the saved form must be a valid prompt.
 * @param {any} piece
 */
function withoutLooseIds(piece) {
  const copy = { ...piece };
  for (const name of ["providerMetadata", "callProviderMetadata", "resultProviderMetadata"])
    copy[name] &&= withoutItemIds(copy[name]);
  return copy;
}
