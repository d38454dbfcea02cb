// Matches the tool calls of a transcript with the interrupts that ask for their approval.
import { isDenial } from "./approval-payload.js";
import { isSameCall, reviewedCalls } from "./langchain-review.js";

/** @import { Interrupt } from "../types.d.ts" */

/** @typedef {{id: string, function: {name: string, arguments: string}, runId?: string}} MadeCall */
/**
 * The newest interrupt about a call. If `guardsCall` is false, the tool itself may have raised the interrupt, and it
 * can continue after a denial.
 * @typedef {Interrupt & {isDenied: boolean, guardsCall: boolean}} Approval
 */

/**
 * Finds the interrupt of each call.
 * @param {MadeCall[]} calls
 * @param {Interrupt[]} interrupts the oldest first
 * @returns {Map<unknown, Approval>} by the id of the call
 */
export function approvalsOf(calls, interrupts) {
  /** @type {Map<unknown, Approval>} */
  const approvals = new Map();
  for (const entry of interrupts) {
    const reviewed = reviewedCalls(entry);
    const isDenied = entry.status === "cancelled" || isDenial(entry);
    const guardsCall = entry.interrupt.metadata?.["runlog.expects"] === "approval";
    // The interrupt of a subagent names the outer call, which goes on after a denial.
    approvals.set(entry.interrupt.toolCallId, { ...entry, isDenied: isDenied && reviewed.length === 0, guardsCall });
    for (const { call, position } of matchReviewedCalls(entry, reviewed, calls))
      approvals.set(call.id, { ...entry, isDenied: isDenied || rejects(entry, position), guardsCall: true });
  }
  return approvals;
}

/**
 * LangChain's interrupts list calls without ids, so these belong to the last equal calls of their run.
 * @param {Interrupt} entry
 * @param {import("./langchain-review.js").ReviewedCall[]} reviewed the calls that the interrupt lists
 * @param {MadeCall[]} calls
 * @returns {{call: MadeCall, position: number}[]} each call that was found, with its position in `reviewed`
 */
function matchReviewedCalls(entry, reviewed, calls) {
  const matches = [];
  const unmatched = calls.filter(({ runId }) => runId === entry.runId);
  for (const [position, wanted] of [...reviewed.entries()].reverse()) {
    const isWanted = (/** @type {MadeCall} */ call) => isSameCall(call.function, wanted);
    const named = calls.find((call) => call.id === entry.interrupt.toolCallId && isWanted(call));
    const call = named ?? unmatched.findLast(isWanted);
    if (!call) continue;
    if (!named) unmatched.splice(unmatched.indexOf(call), 1);
    matches.push({ call, position });
  }
  return matches;
}

/**
 * Reports whether the decision on a LangChain interrupt rejects the call at a position.
 * @param {Interrupt} entry
 * @param {number} position
 */
function rejects(entry, position) {
  const response = Object(entry.response);
  return (response.decisions?.[position] ?? response)?.type === "reject";
}
