// A run that resumes interrupts has a decision for each of them, and TanStack's `chat` gets those as its option
// `resume`. But the thread can have moved on since the interrupt. For example, a run cancels the approval of the tool
// call c1. That decision no longer applies if:
// - c1 has its result already,
// - the user has sent a new message, so that the adapter denies c1 itself, or
// - the user has edited the turn of c1, so that this branch lacks the call.
//
// This file selects the decisions that still apply, and checks that the approved calls can run.
import { callIn } from "../cluster/interrupt-call-lookup.js";
import { closesOtherBranch, onlyClosesOlder } from "../conversation/interrupts-and-decisions.js";
import { isApprovalRequest } from "./approval-decisions.js";
import { checkGivenCall, idInChatOf } from "./approved-call-enforcement.js";
/** @import { Execution, History, Json } from "../types.js" */
/** @import { ApprovedCall } from "../steps/approved-call-checks.js" */

/**
 * @typedef {Object} Resume what `chat` gets to resume interrupts
 * @property {any[] | undefined} decisions those that still apply, which can be none. Undefined if nothing is resumed
 * @property {string | undefined} parentRunId by default, the run that has raised the first resumed interrupt
 */

/**
 * Returns what `chat` gets to resume interrupts, or undefined if the run has nothing to do.
 * @param {Json} requested the run's input, overridden by the program's options
 * @param {Object} context
 * @param {History} context.history
 * @param {History["interrupts"]} context.passedOver see `passedOverInterrupts`
 * @param {string} context.runId
 * @param {boolean} context.usesHistory false if the program passes its own `messages`
 * @returns {Resume | undefined}
 */
export function planResume({ resume, parentRunId }, { history, passedOver, runId, usesHistory }) {
  const stillApplies = (/** @type {any} */ decision) => {
    if (callHasResult(history, decision.interruptId)) return false;
    if (passedOver.some(({ interruptId }) => interruptId === decision.interruptId)) return false;
    const isOnReplacedTurn = usesHistory && closesOtherBranch(history.interrupts, decision);
    return !isOnReplacedTurn;
  };
  const decisions = resume?.filter(stillApplies);
  // Turns 1 and 2 each wait for an approval, and the run only cancels that of turn 1. Then `chat` must not run: it
  // would raise the interrupt of turn 2 again, and so replace the one that an approver sees.
  if (usesHistory && decisions?.length === 0 && onlyClosesOlder(history, runId, resume)) return undefined;
  const firstResumed = history.interrupts.find(({ interruptId }) => interruptId === decisions?.[0]?.interruptId);
  return { decisions, parentRunId: parentRunId ?? firstResumed?.runId };
}

/**
 * Returns the decision on an approved call.
 * @param {ApprovedCall} call
 * @param {any[] | undefined} decisions
 */
export const decisionOn = ({ interrupt }, decisions) =>
  decisions?.find(({ interruptId }) => interruptId === interrupt.id);

/**
 * Returns the interrupts that the user has passed over by sending a new message: they are cancelled, and their tool
 * calls have no result. The adapter (invoke.js) denies these calls itself, for two reasons. If the message was queued,
 * `chat` does not get the cancels. And if it gets them, it puts their results after the new message.
 * @param {History} history
 * @returns {History["interrupts"]}
 */
export function passedOverInterrupts({ messages, interrupts }) {
  const upToNewMessage = messages.slice(0, messages.findLastIndex(({ role }) => role === "user") + 1);
  const open = new Set(upToNewMessage.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id));
  for (const { toolCallId } of messages) open.delete(toolCallId);
  const passed = [];
  for (const entry of interrupts) {
    if (entry.status !== "cancelled" || !open.has(entry.interrupt.toolCallId)) continue;
    open.delete(entry.interrupt.toolCallId); // each call counts once
    passed.push(entry);
  }
  return passed;
}

/**
 * Returns the calls that the run has approved. It throws if one of them cannot run, or if an approval is unclear.
 * @param {Execution} execution
 * @param {History} history
 * @param {string} runId
 * @param {Json} options of `chat`. Its messages can have a call that the history has lost
 */
export async function approvedCallsOf(execution, history, runId, { messages }) {
  const run = { runId, resume: await execution.decisions() };
  const requests = history.interrupts.filter(({ interrupt }) => isApprovalRequest(interrupt));
  execution.approved.checkClear(requests, run);
  const calls = await execution.approved.find(history, run, isApprovalRequest);
  for (const call of calls) {
    // `isClosed`: the history lacks the call, or has a result for it. A program's own messages can supply a missing
    // call, but they cannot undo a result.
    const cannotRun = call.isClosed && (!messages || callHasResult(history, call.interrupt.id));
    // `reject` also fails the run, so the agent cannot catch the error and go on.
    if (cannotRun) throw execution.approved.reject(call);
    // The program's messages must have the call as it was approved, or `checkGivenCall` throws. That no longer matters
    // if this run has executed the call already. `executions` knows a call by the id that it had in `chat`.
    if (messages && !execution.executions.has(idInChatOf(call.interrupt)))
      checkGivenCall(execution.approved, call, messages);
  }
  return calls;
}

/**
 * Reports whether the call of an approval has its result. An earlier run has then acted on an earlier decision.
 * @param {History} history
 * @param {string} id of the interrupt
 */
function callHasResult({ messages, interrupts }, id) {
  const { toolCallId, metadata } = interrupts.find(({ interruptId }) => interruptId === id)?.interrupt ?? {};
  // The interrupt of a tool that runs in the browser (`client_tool`) is no approval, so its result does not count.
  if (toolCallId === undefined || metadata?.kind === "client_tool") return false;
  const call = callIn(messages, toolCallId);
  return call !== undefined && messages.some((message) => message.toolCallId === call.id);
}
