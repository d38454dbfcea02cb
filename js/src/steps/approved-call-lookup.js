// A run has ended with the interrupt "i1", which asks a person to approve the tool call "c1". The next run brings the
// decision { interruptId: "i1", payload: { approved: true } }. This file finds the calls that such a run must execute.
import { callIn, resolutionOf } from "../cluster/interrupt-call-lookup.js";
import { verdictOf } from "../conversation/verdicts.js";
/** @import { History, Json } from "../types.js" */
/** @import { ApprovedCall } from "./approved-call-checks.js" */

/**
 * @typedef {Parameters<typeof resolutionOf>[1]} ResumingRun its `resume` has the decisions
 */

/**
 * Returns the approved calls whose tools have not run.
 * @param {Pick<History, "messages" | "interrupts">} history
 * @param {ResumingRun} run
 * @param {(interrupt: Json) => boolean} isRequest whether an interrupt asks for an approval
 */
export function callsToExecute({ messages, interrupts }, run, isRequest) {
  return interrupts.flatMap((entry) => {
    const decision = resolutionOf(entry, run) ?? {};
    // Only the interrupts that this run has resolved have a `toolCall`: the name and arguments that the approver saw.
    if (!entry.toolCall || !isRequest(entry.interrupt) || verdictOf(decision) !== "approved") return [];
    return callToExecute(messages, entry, decision.payload) ?? [];
  });
}

/**
 * Returns the tool call of an approved request, unless its tool has run already.
 * @param {History["messages"]} messages
 * @param {Json} request the entry of the interrupt in the history
 * @param {any} payload of the decision
 * @returns {ApprovedCall | undefined}
 */
function callToExecute(messages, { interrupt, toolCall }, payload) {
  // The conversation can have the call under another id than the interrupt, because transcripts add suffixes.
  const call = callIn(messages, interrupt.toolCallId);
  const id = call?.id ?? interrupt.toolCallId;
  const result = messages.findLast(({ toolCallId }) => toolCallId === id);
  const hasRun = result && !result.metadata?.denied;
  if (hasRun) return undefined;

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
 */
export function approvalMissingFrom(interrupts, run) {
  return run.resume.find(
    (decision) =>
      verdictOf(decision) === "approved" && !interrupts.some((entry) => entry.interruptId === decision.interruptId),
  );
}
