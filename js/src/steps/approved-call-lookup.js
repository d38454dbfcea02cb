// A run has ended with the interrupt "i1", which asks a person to approve the tool call "c1". The next run brings the
// decision { interruptId: "i1", payload: { approved: true } }. This file finds the calls that such a run must execute.
import { callIn, resolutionOf } from "../cluster/interrupt-call-lookup.js";
import { denies } from "../conversation/interrupts-and-decisions.js";
import { warnOnce } from "../warnings.js";
/** @import { History, Json } from "../types.js" */
/** @import { ApprovedCall } from "./approved-call-checks.js" */

/**
 * @typedef {Parameters<typeof resolutionOf>[1]} ResumingRun its `resume` has the decisions
 *
 * @typedef {Object} ApprovalFormat how a framework expresses approvals
 * @property {(interrupt: Json) => boolean} isRequest whether an interrupt asks for an approval
 * @property {(payload: any) => boolean} isYes whether a decision approves
 */

/**
 * Returns the approved calls whose tools have not run.
 * @param {Pick<History, "messages" | "interrupts">} history
 * @param {ResumingRun} run
 * @param {ApprovalFormat} format
 */
export function callsToExecute({ messages, interrupts }, run, { isRequest, isYes }) {
  /** @type {ApprovedCall[]} */
  const approved = [];
  for (const entry of interrupts) {
    const { payload } = resolutionOf(entry, run) ?? {};
    // Only the interrupts that this run has resolved have a `toolCall`: the name and arguments that the approver saw.
    const isApprovalRequest = entry.toolCall && isRequest(entry.interrupt);
    if (!isApprovalRequest || denies(payload)) continue;
    const call = callToExecute(messages, entry, payload, isYes);
    if (call) approved.push(call);
  }
  return approved;
}

/**
 * Returns the tool call of an approval request that was not denied, unless its tool has run already.
 * @param {History["messages"]} messages
 * @param {Json} request the entry of the interrupt in the history
 * @param {any} payload of the decision
 * @param {(payload: any) => boolean} isYes
 * @returns {ApprovedCall | undefined}
 */
function callToExecute(messages, { interrupt, toolCall }, payload, isYes) {
  // The conversation can have the call under another id than the interrupt, because transcripts add suffixes.
  const call = callIn(messages, interrupt.toolCallId);
  const id = call?.id ?? interrupt.toolCallId;
  const result = messages.findLast(({ toolCallId }) => toolCallId === id);
  const hasRun = result && !result.metadata?.denied;
  if (hasRun) return undefined;

  // The payload is not an explicit denial, but this framework does not read it as an approval either.
  if (!isYes(payload)) {
    warnOnce(
      'this adapter takes the payload of a decision for a denial, so its tool does not run. Send the payload {"approved": true} or {"approved": false}',
    );
    return undefined;
  }
  const allCalls = messages.flatMap(({ toolCalls }) => toolCalls ?? []);
  const logged = allCalls.filter((candidate) => candidate.id === id).map((match) => match.function);
  // A closed call cannot run: the conversation lacks it, or has a denial as its result.
  const isClosed = !call || result !== undefined;
  return { ...toolCall, id, logged, interrupt, editedArgs: payload.editedArgs ?? undefined, isClosed };
}

/**
 * Returns an approval of the run whose interrupt is not in a list. If the whole thread lacks the interrupt, its run was
 * deleted, and the caller fails this run.
 * @param {Json[]} interrupts
 * @param {ResumingRun} run
 * @param {(payload: any) => boolean} isYes
 */
export function approvalMissingFrom(interrupts, run, isYes) {
  return run.resume.find(
    ({ interruptId, status, payload }) =>
      status === "resolved" && isYes(payload) && !interrupts.some((entry) => entry.interruptId === interruptId),
  );
}
