// The tool calls of a conversation need unique ids, but some providers repeat their ids, or give none. This file
// corrects the ids of a new reply in two ways:
//
//   - `replaceRepeatedIds` changes the reply itself, so the provider's library sees the new ids
//   - `reserveCallIds` chooses the ids for the conversation, which the library does not see
import { withoutReuseSuffix } from "../../conversation/tool-call-ids.js";
import { isObject } from "../../json.js";
import { objectsIn } from "../providers/provider-json.js";
/** @import { Json, ModelRequest } from "../../types.js" */
/** @import { Reply } from "../reply-record.js" */

/**
 * @typedef {{ call: Json, idField: string }} FoundCall a tool call in a provider's JSON, and the field with its id
 * @typedef {{ key: string }} Step the step of the model call
 */

/** These fields lead from a reply, a frame or a message of OpenAI or Anthropic down to its tool calls. */
const fieldsAboveCalls = ["choices", "message", "delta", "response", "output", "content", "content_block"];

/**
 * Returns a new id for a tool call. It is the same on every host.
 * @param {Step} step
 * @param {number} index of the call in its reply
 */
export const generatedCallId = (step, index) => `call_${step.key.slice(0, 16)}_${index}`;

/**
 * Reports whether a reply has tool calls whose ids `replaceRepeatedIds` could replace.
 * @param {Reply} reply
 */
export const hasCallsWithIds = (reply) => findToolCalls(reply.body ?? reply.frames).length > 0;

/**
 * Gives a tool call a new id if its id was used before, and reports whether it has changed the reply. Later runs build
 * their prompts from the conversation, whose ids are unique. If the library kept a repeated id in this run, those
 * prompts would differ from the prompts of this run.
 * @param {ModelRequest} request
 * @param {Reply} reply
 * @param {Step} step
 * @param {Array<{ id: string }>} earlierCalls of earlier runs
 */
export function replaceRepeatedIds({ body }, reply, step, earlierCalls) {
  if (mustKeepIds(body)) return false;
  const usedIds = new Set([
    ...findToolCalls(body.messages ?? body.input).map(({ call, idField }) => call[idField]),
    ...earlierCalls.map(({ id }) => withoutReuseSuffix(id)),
  ]);
  let hasChanged = false;
  for (const [index, { call, idField }] of findToolCalls(reply.body ?? reply.frames).entries()) {
    if (call[idField] && usedIds.has(call[idField])) {
      call[idField] = generatedCallId(step, index);
      hasChanged = true;
    }
    usedIds.add(call[idField]);
  }
  return hasChanged;
}

/**
 * Reports whether the ids must stay as the provider has sent them. A provider that stores the conversation needs its
 * own ids. They also stay if the request asks for several alternative replies (`n`).
 * @param {Json} body of the request
 */
function mustKeepIds(body) {
  const providerKeepsConversation = body.previous_response_id || body.conversation || body.thread;
  const hasSeveralChoices = body.n > 1;
  return providerKeepsConversation || hasSeveralChoices;
}

/**
 * Returns the ids that the tool calls of a reply get in the conversation, and adds them to the taken ones.
 * @param {Array<string | undefined>} ids those of the provider, shortened if they are very long
 * @param {Set<string>} takenIds
 * @param {Step} step
 */
export function reserveCallIds(ids, takenIds, step) {
  const callIds = ids.map((id, index) => {
    const isFirstInReply = ids.indexOf(id) === index;
    const isUsable = typeof id === "string" && id !== "" && isFirstInReply && !takenIds.has(id);
    return isUsable ? id : generatedCallId(step, index);
  });
  for (const id of callIds) takenIds.add(id);
  return callIds;
}

/**
 * Finds the tool calls of OpenAI and Anthropic in any JSON.
 * @param {unknown} value
 * @returns {FoundCall[]}
 */
function findToolCalls(value) {
  if (!isObject(value)) return Array.isArray(value) ? value.flatMap(findToolCalls) : [];
  if (value.type === "tool_use") return [{ call: value, idField: "id" }];
  if (value.type === "function_call" || value.type === "custom_tool_call") return [{ call: value, idField: "call_id" }];
  if (value.tool_calls) return objectsIn(value.tool_calls).map((call) => ({ call, idField: "id" }));
  return fieldsAboveCalls.flatMap((name) => findToolCalls(value[name]));
}
