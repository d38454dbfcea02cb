// Messages of the AI SDK have details for which AG-UI has no fields. Events carry them in `metadata["ai-sdk"]`, so the
// SDK's messages can be built again from the log. This folder calls that object the "mark" of an event. For example,
// `{ step: "run1-1-2", index: 0 }` marks the first part of one model call's reply. `marked` writes a mark, and `markOf`
// reads it. This file also has the conventions for the metadata of tool results.
//
// A "row" is a UI message that an app has saved in its own database table. The app keeps the save with the highest
// version (saved-reply.js), and can copy a row back into the log after retention has purged it (history-import.js).
import { tryParseJson } from "../json.js";

/**
 * @typedef {Object} Mark `metadata["ai-sdk"]` of an event, and so of its message or call
 * @property {string} [step] the same for all parts of one model call
 * @property {number} [index] the position of the part in the model's reply
 * @property {any} [providerMetadata]
 * @property {any} [providerReference] of a file that was uploaded to a provider
 * @property {any} [citations] of a text
 * @property {boolean} [providerExecuted] of a call
 * @property {boolean} [dynamic] of a call
 * @property {boolean} [parsed] of a tool call that is written a second time, with its input as the tool's schema has
 *   converted it
 * @property {boolean} [edited] of a tool call that is written a second time, with its input as the approver has edited
 *   it
 * @property {string} [title] of a call
 * @property {unknown} [toolMetadata] of a call
 * @property {string} [signature] of an interrupt: the SDK has signed the approval request
 * @property {unknown} [input] of an interrupt: the input after the tool's schema has changed it
 * @property {unknown} [inputSchemaInput] of an interrupt: what the model has sent, if the call has the changed input
 * @property {string} [id] of a data part
 * @property {string} [answer] the id of the UI message, if a frontend has sent this part of a reply
 * @property {string} [answerId] of a user message: the id that an app has chosen for its reply
 * @property {number} [rowVersion] of the last message that was copied from a row: an upper bound for the version that
 *   the app has saved. Later versions of the reply count on from it, so that the app's table accepts them
 * @property {unknown} [metadata] of the UI message
 */

/**
 * Returns the metadata that carries a mark.
 * @param {Mark} mark
 */
export const marked = (mark) => ({ "ai-sdk": mark });

/**
 * @param {any} thing an event, a message, a call or an interrupt
 * @returns {Mark}
 */
export const markOf = (thing) => thing?.metadata?.["ai-sdk"] ?? {};

/**
 * Removes the provider's item ids from the metadata of a part. Use it for a reply that has lost its reasoning, because
 * OpenAI accepts the id of an item only together with that.
 * @param {Record<string, any>} providerMetadata
 */
export function withoutItemIds(providerMetadata) {
  const copy = structuredClone(providerMetadata);
  for (const fields of Object.values(copy)) delete fields?.itemId;
  return copy;
}

/**
 * Reports whether the content of an activity is a part of a UI message. This adapter gives such an activity a mark with
 * `step`. The durable fetch, which records the requests of any model library, stores sources and files without a mark.
 * Those are recognized by their type.
 * @param {any} activity
 */
export const isPart = (activity) =>
  markOf(activity).step !== undefined ||
  (activity.content?.type === activity.activityType &&
    /^(file|source-url|source-document)$/.test(activity.activityType));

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
  const output = typeof content === "string" && !metadata?.["runlog.text"] ? tryParseJson(content) : undefined;
  return { state: "output-available", output: output === undefined ? content : output };
}
