// TanStack's `chat` reads only some forms of an approval, and it applies every edit, also that of a browser. This file
// checks the decisions before `chat` gets them, and gives them the form that it reads.
import { isEdit, unclearDecisionError, verdictOf } from "../conversation/verdicts.js";
import { isObject } from "../json.js";
import { parseCallArguments, untrustedEditObstacle } from "../steps/approved-call-checks.js";
import { idInChatOf } from "./approved-call-enforcement.js";
/** @import { ApprovedCalls } from "../steps/approved-call-checks.js" */
/** @import { History, Json } from "../types.js" */

/**
 * Reports whether an interrupt asks for an approval, and not for the result of a frontend's tool or for other input.
 * @param {Json} interrupt
 */
export const isApprovalRequest = ({ metadata }) => metadata?.kind === "approval";

/**
 * Returns the decisions for `chat`. It fails the run if an approval is unclear, or has an edit that may not apply.
 * @param {Json[]} decisions
 * @param {Object} context
 * @param {ApprovedCalls} context.checks
 * @param {History["interrupts"]} context.interrupts
 * @param {boolean | undefined} context.allowsUntrusted the option `allowUntrustedEdits`
 */
export function checkedDecisions(decisions, { checks, interrupts, allowsUntrusted }) {
  return Promise.all(
    decisions.map(async (decision) => {
      const request = interrupts.findLast(({ interruptId }) => interruptId === decision.interruptId);
      if (!request || !isApprovalRequest(request.interrupt) || decision.status !== "resolved") return decision;
      const verdict = verdictOf(decision);
      if (verdict === "unclear") throw checks.fail(unclearDecisionError(decision.interruptId));

      const { editedArgs, ...fields } = isObject(decision.payload) ? decision.payload : {};
      const payload = { ...fields, approved: verdict === "approved" };
      if (!payload.approved || !isEdit(editedArgs, shownArguments(request))) return { ...decision, payload };
      if (!allowsUntrusted && !isEditOfProgram(request) && !(await checks.hasTrustedEdits()))
        throw checks.rejectEditedArgs(decision.interruptId, untrustedEditObstacle);
      return { ...decision, payload: { ...payload, editedArgs } };
    }),
  );
}

/**
 * Returns the ids in `chat` of the calls that are denied.
 * @param {Json[]} decisions from `checkedDecisions`
 * @param {History["interrupts"]} interrupts
 */
export function deniedCallIds(decisions, interrupts) {
  return decisions.flatMap(({ interruptId, status, payload }) => {
    const request = interrupts.findLast((entry) => entry.interruptId === interruptId);
    if (!request || !isApprovalRequest(request.interrupt) || status !== "resolved") return [];
    return payload.approved ? [] : [idInChatOf(request.interrupt)];
  });
}

/**
 * Returns the arguments of a call before and after the tool's schema.
 * @param {History["interrupts"][number]} request
 */
const shownArguments = ({ toolCall, interrupt }) => [
  toolCall && parseCallArguments(toolCall.arguments),
  interrupt.metadata?.input,
];

/**
 * The program can pass its own `resume`. An edit there is its own if the decision in the log has none.
 * @param {Json} request
 */
const isEditOfProgram = ({ status, response }) => status === "resolved" && response?.editedArgs === undefined;
