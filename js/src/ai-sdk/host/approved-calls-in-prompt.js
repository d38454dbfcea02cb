// Finds and changes an approved tool call in the model messages of the AI SDK. The call has three parts there:
//
//   assistant message   { type: "tool-call", toolCallId: "c1", input: { euros: 5 } }
//                       { type: "tool-approval-request", approvalId: "i1", toolCallId: "c1" }
//   tool message        { type: "tool-approval-response", approvalId: "i1", approved: true }
//
// "i1" is the id of the interrupt that has requested the approval. The SDK executes the call only if the response is in
// the last message.
//
// An `ApprovedCall` has the call's `id` in the conversation, its `name`, its `arguments` as the approver saw them, and
// that `interrupt`.
import { canonicalJson, tryParseJson } from "../../json.js";
import { encode } from "../../value-codec.js";
import { sdkFieldsOf } from "../messages/event-metadata.js";
/** @import { ApprovedCall } from "../../steps/approved-call-checks.js" */

/**
 * @param {any} message
 * @returns {any[]}
 */
const partsOf = (message) => (Array.isArray(message?.content) ? message.content : []);

/**
 * Returns the index after the last reply and its tool results. Only user and system messages follow it.
 * @param {any[]} messages
 */
export const endOfReply = (messages) =>
  messages.findLastIndex(({ role }) => !["user", "system", "developer"].includes(role)) + 1;

/**
 * Returns the parts of the message that ends the last reply. That message has the results and the approval responses.
 * @param {any[]} messages
 */
const lastReplyParts = (messages) => partsOf(messages[endOfReply(messages) - 1]);

/**
 * Reports whether the last reply of model messages has the approval of a call.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function isApprovedIn(messages, { interrupt }) {
  return lastReplyParts(messages).some(
    (part) => part.type === "tool-approval-response" && part.approvalId === interrupt.id && part.approved,
  );
}

/**
 * Reports whether the browser or the provider executes a tool.
 * @param {any} tool
 */
export const runsElsewhere = (tool) => tool !== undefined && !tool.execute;

/**
 * Reports whether the SDK leaves an approved call to the browser or to the provider.
 * @param {any} tool
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function isExecutedElsewhere(tool, messages, { interrupt }) {
  const isOfProvider = (/** @type {any} */ part) => part.approvalId === interrupt.id && part.providerExecuted;
  return runsElsewhere(tool) || messages.flatMap(partsOf).some(isOfProvider);
}

/**
 * Returns the two forms of a call's input. The schema of a tool can transform what the model has sent.
 * `inputSchemaInput` is the SDK's name for the value before that, and `input` is the value after it.
 * @param {ApprovedCall} call
 */
export function inputsOf(call) {
  const sent = tryParseJson(call.arguments) ?? {};
  const { input = sent, inputSchemaInput = sent } = sdkFieldsOf(call.interrupt);
  return { input, inputSchemaInput };
}

/**
 * Finds the parts for a call and for its approval request in model messages. `isDue` says whether the SDK would
 * execute the call: it is approved, and has no result yet.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function partsFor(messages, call) {
  const parts = messages.flatMap(partsOf);
  const request = parts.findLast(
    ({ type, approvalId }) => type === "tool-approval-request" && approvalId === call.interrupt.id,
  );
  const callPart = parts.findLast(({ type, toolCallId }) => type === "tool-call" && toolCallId === request?.toolCallId);
  const hasResult = lastReplyParts(messages).some(
    ({ type, toolCallId }) => type === "tool-result" && toolCallId === callPart?.toolCallId,
  );
  const isDue = callPart !== undefined && isApprovedIn(messages, call) && !hasResult;
  return { request, callPart, isDue };
}

/**
 * Returns the id that a call has in model messages.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 * @returns {string}
 */
export const callIdIn = (messages, call) => partsFor(messages, call).callPart?.toolCallId ?? call.id;

/**
 * Returns model messages in which the SDK finds a call as its approver saw it.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
export function withCallAsShown(messages, call) {
  const { callPart } = partsFor(messages, call);
  const { input, inputSchemaInput } = inputsOf(call);
  if (!callPart) return messages;
  // If both are equal as JSON, the input in the messages stays. It can have values that JSON lacks, such as a Date.
  const isSame = canonicalJson(tryParseJson(encode(callPart.input).json)) === canonicalJson(input);
  const isTransformed = canonicalJson(input) !== canonicalJson(inputSchemaInput);
  return withInput(messages, call, isSame ? callPart.input : input, isTransformed ? inputSchemaInput : undefined);
}

/**
 * Returns a copy of model messages in which a call has the given input.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 * @param {unknown} input after the schema of the tool
 * @param {unknown} inputSchemaInput before it, or nothing
 */
export function withInput(messages, call, input, inputSchemaInput) {
  const { request, callPart } = partsFor(messages, call);
  if (!callPart) return messages;
  const { inputSchemaInput: _, ...plainRequest } = request;
  const replacements = new Map([
    [callPart, { ...callPart, toolName: call.name, input }],
    [request, inputSchemaInput === undefined ? plainRequest : { ...request, inputSchemaInput }],
  ]);
  return messages.map((message) => {
    const parts = partsOf(message);
    if (!parts.some((part) => replacements.has(part))) return message;
    return { ...message, content: parts.map((part) => replacements.get(part) ?? part) };
  });
}
