// A run that needs an approval ends with an interrupt, and the next run gets the decision. That run must execute the
// approved call exactly once, with the input that the approver saw. This file finds the approved calls of a run, and
// makes the run fail if the AI SDK would change or skip one.
//
// approved-call-checks.js does the failing, so that an agent cannot go on by catching the error.
import { withoutOverruledDenials } from "../../conversation/overruled-denials.js";
import { callIn } from "../../cluster/interrupt-call-lookup.js";
import { openCallIds } from "../../conversation/tool-call-ids.js";
import { fallback } from "../../errors.js";
import { tryParseJson } from "../../json.js";
import { executionSymbol } from "../../steps/scope.js";
import { encode } from "../../value-codec.js";
import { callIdIn, inputsOf, isExecutedElsewhere, partsFor } from "./approved-calls-in-prompt.js";
import { sdkFieldsOf } from "../messages/event-metadata.js";
/** @import { ApprovedCall, ApprovedCalls } from "../../steps/approved-call-checks.js" */
/** @import { Execution, History } from "../../types.js" */
/** @import { AgentLoop } from "./agent-loop.js" */

/**
 * Returns the calls that the run has approved. It fails the run if an approval is unclear.
 * @param {any} run
 * @param {() => Promise<History>} readHistory
 * @param {Record<string, any> | undefined} tools
 */
export async function approvedCallsOf(run, readHistory, tools) {
  const { runId } = run;
  const execution = /** @type {Execution} */ (run[executionSymbol]);
  const resume = await execution.decisions();
  // The host's credential can be limited to this one run. It may then not read the history.
  const history = resume.length > 0 && (await readHistory().catch(fallback(undefined, "forbidden")));
  if (!history) return [];

  const openIds = openCallIds(history.messages).filter((id) => !execution.toolPlaces.has(id));
  // The program can raise its own interrupt about a call. That asks for an approval if the SDK would execute the call.
  // For a tool of the frontend, or a call that the program has given its result, it asks for input.
  const asksForApproval = (/** @type {History["interrupts"][number]} */ { interrupt }) => {
    if (sdkFieldsOf(interrupt).input !== undefined) return true;
    const call = callIn(history.messages, interrupt.toolCallId ?? "");
    return openIds.includes(call?.id) && Boolean(tools?.[call?.function.name]?.execute);
  };
  execution.approved.checkClear(history.interrupts.filter(asksForApproval), { runId, resume });
  // A failed run can have stored a denial as the result of a call that this run approves. That denial does not count.
  return execution.approved.find(withoutOverruledDenials(history, runId), { runId, resume });
}

/**
 * Returns the approved calls that the run has not executed yet. It fails the run if the program's own messages change
 * one of them.
 * @param {Execution} execution
 * @param {AgentLoop} loop
 * @param {ApprovedCall[]} calls
 * @param {any} options
 */
export function dueCalls(execution, loop, calls, options) {
  const ownMessages = [options.messages, options.prompt].find(Array.isArray) ?? [];
  const due = calls.filter((call) => !loop.scope.executions.has(callIdIn(ownMessages, call)));
  for (const call of due) checkGivenCall(execution.approved, call, ownMessages);
  return due;
}

/**
 * Checks the messages that a program has passed to `invoke`. It throws if the SDK would execute an approved call with
 * another name or input than the approver saw.
 * @param {ApprovedCalls} tracker
 * @param {ApprovedCall} call
 * @param {any[]} messages
 */
function checkGivenCall(tracker, call, messages) {
  const { request, callPart, isDue } = partsFor(messages, call);
  if (!isDue) return;
  // The inputs before and after the schema's transform are compared as JSON values, as the log has them. Each may equal
  // an approved form, or the approver's edit.
  for (const input of [callPart.input, request.inputSchemaInput ?? callPart.input]) {
    const given = { name: callPart.toolName, input: tryParseJson(encode(input ?? {}).json) };
    const approvedInputs = inputsOf(call);
    tracker.checkGiven(call, given, [approvedInputs.input, approvedInputs.inputSchemaInput, call.editedArgs]);
  }
}

/**
 * Records which approved calls the SDK must execute. The run fails if it ends without a result for one of them.
 * @param {ApprovedCalls} tracker
 * @param {ApprovedCall[]} calls
 * @param {any} options of `streamText`
 */
export function expectCalls(tracker, calls, { tools, prompt, messages = prompt }) {
  const given = Array.isArray(messages) ? messages : [];
  for (const call of calls) {
    const tool = tools?.[call.name];
    const { id, interrupt } = call;
    if (isExecutedElsewhere(tool, given, call)) {
      // The browser or the provider executes the call, so this run owes it no result.
      tracker.settled.add(id);
    } else if (tool) {
      tracker.expect(call);
    } else if (sdkFieldsOf(interrupt).input !== undefined && partsFor(given, call).isDue) {
      // The tool is missing. Only an approval request of the SDK stores `input` in its interrupt. So the SDK had the
      // tool then, and a deploy has removed it since.
      tracker.expect(call);
    }
  }
}
