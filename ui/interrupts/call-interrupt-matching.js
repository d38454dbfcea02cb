// Matches the tool calls of a transcript with the interrupts that ask for their approval. An interrupt can name one
// call by its `toolCallId`. The interrupts of LangChain also list calls in their message: the "reviewed" calls.
import { isDenial } from "./denial-check.js";
import { isSameCall, reviewedCalls } from "./langchain-review-parser.js";

/** @import { Interrupt } from "../types.d.ts" */

/** @typedef {{id: string, function: {name: string, arguments: string}, runId?: string}} MadeCall */
/**
 * The newest interrupt about a call. If the call needs no approval, the tool itself may have raised the interrupt,
 * and it can continue after a denial.
 * @typedef {Interrupt & {isDenied: boolean, callNeedsApproval: boolean}} Approval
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
    const callNeedsApproval = entry.interrupt.metadata?.["runlog.expects"] === "approval";
    // First the call that the interrupt names. If there are reviewed calls, a denial is only about those. For example,
    // the interrupt of a subagent names the outer call that runs the subagent, and that call goes on after a denial.
    approvals.set(entry.interrupt.toolCallId, {
      ...entry,
      isDenied: isDenied && reviewed.length === 0,
      callNeedsApproval,
    });
    for (const { call, position } of matchReviewedCalls(entry, reviewed, calls))
      approvals.set(call.id, { ...entry, isDenied: isDenied || rejects(entry, position), callNeedsApproval: true });
  }
  return approvals;
}

/**
 * Finds the reviewed calls in the transcript. They have no ids, so they are compared by name and arguments. The call
 * that the interrupt names is preferred. Otherwise the last equal calls of the run match, so the search goes backwards.
 * @param {Interrupt} entry
 * @param {import("./langchain-review-parser.js").ReviewedCall[]} reviewed the calls that the interrupt lists
 * @param {MadeCall[]} calls
 * @returns {{call: MadeCall, position: number}[]} each call that was found, with its position in `reviewed`
 */
function matchReviewedCalls(entry, reviewed, calls) {
  const matches = [];
  const unmatched = calls.filter(({ runId }) => runId === entry.runId);
  for (const [position, wanted] of [...reviewed.entries()].reverse()) {
    const isWanted = (/** @type {MadeCall} */ call) => isSameCall(call.function, wanted);
    const namedByInterrupt = calls.find((call) => call.id === entry.interrupt.toolCallId && isWanted(call));
    const call = namedByInterrupt ?? unmatched.findLast(isWanted);
    if (!call) continue;
    if (!namedByInterrupt) unmatched.splice(unmatched.indexOf(call), 1);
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
