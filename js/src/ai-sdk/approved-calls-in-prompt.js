// Hands the tool calls that a person has approved to the AI SDK. The SDK finds such a call in its model messages, as
// three parts: the call, the approval request and the approval response. It executes the call only if that response is
// in the last message. The functions here find these parts, check them, and restore what the approver saw.
//
// The parameter `approved` is the run's tracker of all its approved calls (approved-call-checks.js). This file uses:
//   - `reject(call)`, which fails the run, even if the agent catches the error.
//   - `checkGiven(call, …)`, which does the same if a name or an input is not the approved one.
//   - `expect(call)`, after which the run fails if it ends without a result for that call.
import { resultEvent } from "../events.js";
import { canonicalJson, tryParseJson } from "../json.js";
import { withResults } from "../records/steps-of-earlier-resumes.js";
import { encode } from "../value-codec.js";
import { markOf } from "./event-metadata.js";
import { toModelMessages } from "./to-model-messages.js";
import { implicitlyDeniedCalls } from "./to-ui-messages.js";
/** @import { ApprovedCall, ApprovedCalls } from "../steps/approved-call-checks.js" */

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
 * Returns the model messages of a conversation in which this run has approved `calls`. Normally, a user message closes
 * the open calls before it. An approved call must stay open, so the messages after the last reply are converted on
 * their own. It throws if a later turn has already closed an approved call.
 *
 * For example, the conversation is: user message u1, a reply with the approved call c1, user message u2. Converted as a
 * whole, c1 would get the error "This call has no result". Converted in two halves, it gives: u1, c1 with its approval
 * request, the approval response, u2.
 *
 * The reply may also have a call c2 on which nobody has decided. By sending u2, the user has implicitly denied it. The
 * first half lacks u2, so c2 gets an explicit result that denies it (`denials`).
 * @param {ApprovedCalls} approved
 * @param {ApprovedCall[]} calls
 * @param {import("../types.js").History} conversation
 * @param {NonNullable<Parameters<typeof toModelMessages>[1]>} options
 */
export async function promptOf(approved, calls, conversation, options) {
  if (calls.length === 0) return toModelMessages(conversation, options);
  const { messages, interrupts } = conversation;
  const end = endOfReply(messages);
  const denials = implicitlyDeniedCalls(conversation).map((id) =>
    resultEvent(id, { status: "denied" }, { denied: true }),
  );
  const upToReply = withResults(messages.slice(0, end), denials);
  const prompt = await toModelMessages({ messages: upToReply, interrupts }, options);

  const closedCall = calls.find((call) => !isApprovedIn(prompt, call));
  if (closedCall) throw approved.reject(closedCall);

  // The halves are needed only so that the SDK executes a call. If the browser or the provider executes all of them, no
  // result will come before the later messages, so the conversation is converted as a whole.
  const executesNone = calls.every(({ name }) => runsElsewhere(options.tools?.[name]));
  if (executesNone) return toModelMessages(conversation, options);

  const laterMessages = await toModelMessages(messages.slice(end), options);
  return [...prompt, ...laterMessages];
}

/**
 * Reports whether the browser or the provider executes a tool.
 * @param {any} tool
 */
const runsElsewhere = (tool) => tool !== undefined && !tool.execute;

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
  // `markOf` reads `metadata["ai-sdk"]`, in which the interrupt has stored the input.
  const { input = sent, inputSchemaInput = sent } = markOf(call.interrupt);
  return { input, inputSchemaInput };
}

/**
 * Finds the parts for a call and for its approval request in model messages. `isDue` says whether the SDK would
 * execute the call: it is approved, and has no result yet.
 * @param {any[]} messages
 * @param {ApprovedCall} call
 */
function partsFor(messages, call) {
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
export const idIn = (messages, call) => partsFor(messages, call).callPart?.toolCallId ?? call.id;

/**
 * Checks the messages that a program has passed to `invoke`. It throws if the SDK would execute an approved call with
 * another name or input than the approver saw.
 * @param {ApprovedCalls} approved
 * @param {ApprovedCall} call
 * @param {any[]} messages
 */
export function checkGivenCall(approved, call, messages) {
  const { request, callPart, isDue } = partsFor(messages, call);
  if (!isDue) return;
  // Check both forms of the input (see `inputsOf`). They are compared as JSON values, as the log has them.
  for (const input of [callPart.input, request.inputSchemaInput ?? callPart.input]) {
    const given = { name: callPart.toolName, input: tryParseJson(encode(input ?? {}).json) };
    const approvedInputs = inputsOf(call);
    approved.checkGiven(call, given, [approvedInputs.input, approvedInputs.inputSchemaInput, call.editedArgs]);
  }
}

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

/**
 * Records which approved calls the SDK must execute, so that the run notices if it skips one.
 * @param {ApprovedCalls} approved
 * @param {ApprovedCall[]} calls
 * @param {any} options of `streamText`
 */
export function expectCalls(approved, calls, { tools, prompt, messages = prompt }) {
  const given = Array.isArray(messages) ? messages : [];
  for (const call of calls) {
    const tool = tools?.[call.name];
    const { id, interrupt } = call;
    if (isExecutedElsewhere(tool, given, call)) {
      // This run owes the call no result.
      approved.settled.add(id);
    } else if (tool) {
      approved.expect(call);
    } else if (markOf(interrupt).input !== undefined && partsFor(given, call).isDue) {
      // The tool is missing. Only an approval request of the SDK stores `input` in its interrupt. So the SDK had the
      // tool then, and a deploy has removed it since.
      approved.expect(call);
    }
  }
}
