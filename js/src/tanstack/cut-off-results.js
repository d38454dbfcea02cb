// A run can end before its tool calls have their results. Each then gets the result "interrupted". This file prepares
// these results for the model. It works between `chat` and the provider, so the conversation keeps the stored ones.
import {
  isCutOffResult,
  mayHaveBegun,
  mayRunField,
  mayRunMark,
  withEffectWarning,
} from "../conversation/cut-off-calls.js";
import { isProviderResult } from "./provider-call-results.js";
/** @import { Json } from "../types.js" */

/**
 * Adds the mark of conversation/cut-off-calls.js to a chunk that starts a call of the program's tools.
 * @param {Json} chunk
 * @param {Json[]} [tools]
 */
export function withMayRunMark(chunk, tools = []) {
  if (chunk.type !== "TOOL_CALL_START" || chunk.metadata?.providerExecuted) return chunk;
  const tool = tools.find(({ name }) => name === (chunk.toolCallName ?? chunk.toolName));
  return { ...chunk, metadata: { ...chunk.metadata, ...mayRunMark(tool?.needsApproval === true) } };
}

/**
 * Returns the ids of the calls whose tools can have begun. Call it before `chat` gets the messages, because `chat`
 * drops the metadata of a call with a signature.
 * @param {Json[]} messages
 * @param {import("./interrupted-call-ids.js").CallIds[]} asked the calls about which an interrupt was raised
 * @returns {Set<string>}
 */
export function begunCallIds(messages, asked) {
  const askedIds = new Set(asked.flatMap(({ idInChat, idInTranscript }) => [idInChat, idInTranscript]));
  const calls = messages.flatMap(({ toolCalls }) => toolCalls ?? []);
  const results = messages.flatMap(({ toolCallId: id, metadata }) => (id === undefined ? [] : [{ id, metadata }]));
  const begun = [...calls, ...results].filter(({ id, metadata }) => mayHaveBegun(metadata, askedIds.has(id)));
  return new Set(begun.map(({ id }) => id));
}

/**
 * Returns a prompt without these marks, and with the warning for each call that may have taken effect.
 *
 * A call of the provider has its result in its metadata. The provider would reject the second one that the end of a
 * run has added, which is therefore left out.
 * @param {Json[]} messages
 * @param {Set<string>} begunIds see `begunCallIds`
 */
export function withCutOffResults(messages, begunIds) {
  /** The metadata of the newest call with each id. */
  const metadataById = new Map();
  return messages.flatMap((message) => {
    const { toolCalls, toolCallId, content } = message;
    for (const { id, metadata } of toolCalls ?? []) metadataById.set(id, metadata);
    if (toolCalls) return [{ ...message, toolCalls: toolCalls.map(withoutMark) }];
    if (toolCallId === undefined) return [message];
    const metadata = metadataById.get(toolCallId);
    if (metadata?.providerExecuted) return isCutOffResult(content) || isProviderResult(content) ? [] : [message];
    if (!isCutOffResult(content)) return [message];
    const warns = begunIds.has(toolCallId) || mayHaveBegun(metadata, false);
    return [warns ? { ...message, content: withEffectWarning(content) } : message];
  });
}

/** @param {Json} call */
function withoutMark(call) {
  const { metadata, ...rest } = call;
  const { [mayRunField]: mark, ...others } = metadata ?? {};
  if (mark === undefined) return call;
  return Object.keys(others).length > 0 ? { ...rest, metadata: others } : rest;
}
