// Removes what an app hides from its frontend: reasoning, sources and the texts of errors. The log and the model keep
// everything.
import { flagOf } from "../../options/value-checks.js";
import { withoutItemIds } from "../messages/provider-options-filter.js";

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
 * @param {import("../../../ai-sdk.js").HidingOptions} options
 * @returns {Filter}
 */
export function createFilter({ sendReasoning, sendSources, onError, redactToolErrors }) {
  const showsReasoning = flagOf("sendReasoning", sendReasoning ?? true);
  const showsSources = flagOf("sendSources", sendSources ?? true);
  const redactsToolErrors = flagOf("redactToolErrors", redactToolErrors ?? Boolean(onError));
  const isHidden = (/** @type {string} */ type) =>
    (!showsReasoning && type.startsWith("reasoning")) || (!showsSources && type.startsWith("source-"));
  return (piece) => {
    const { type, errorText } = piece;
    if (isHidden(type)) return [];
    const visible = showsReasoning ? piece : withoutLooseIds(piece);
    const replacesError = type === "error" ? onError : redactsToolErrors;
    if (errorText === undefined || !replacesError) return [visible];
    const error = errorOf(piece);
    return [{ ...visible, errorText: onError?.(error) ?? "An error occurred." }];
  };
}

/**
 * Returns the error that `onError` gets for a chunk or a part.
 * @param {any} piece
 */
function errorOf(piece) {
  const code = codes.get(piece);
  return Object.assign(new Error(piece.errorText), code !== undefined && { code });
}

/**
 * Removes OpenAI's item ids from a piece, because OpenAI accepts them in a prompt only together with the reasoning,
 * which is hidden. That matters if the app saves the frontend's messages: once the cluster has deleted the old runs,
 * the model gets the saved form.
 * @param {any} piece
 */
function withoutLooseIds(piece) {
  const copy = { ...piece };
  for (const name of ["providerMetadata", "callProviderMetadata", "resultProviderMetadata"])
    copy[name] &&= withoutItemIds(copy[name]);
  return copy;
}
