// Fails the run if a durable tool is about to act against the decision on its call. Libraries catch the errors of tools
// and tell the model. The run would then complete, and its interrupt would not reopen.
import { unclearDecisionError } from "../../conversation/verdicts.js";
import { tryParseJson } from "../../json.js";
import { failRun } from "../failure-reporting.js";
import { ignoresEdit } from "./tool-argument-similarity.js";
/** @import { Scope } from "../../types.js" */
/** @import { CallInterrupt } from "./tool-call-interrupt-states.js" */
/** @import { Invocation } from "./tool-call-matching.js" */

/**
 * Fails the run if it has an unclear decision about a call.
 * @param {Scope} scope
 * @param {CallInterrupt[]} interrupts of the call
 */
export function rejectUnclearDecision(scope, interrupts) {
  const unclear = interrupts.find(({ state }) => state === "unclear");
  if (!unclear) return;
  const { code, message } = unclearDecisionError(unclear.id);
  throw failRun(scope, code, message);
}

/**
 * Fails the run if an approver has edited a call, and its tool gets what the approver has replaced.
 * @param {Scope} scope
 * @param {{ interrupts: CallInterrupt[], args?: unknown }} call `args` are those in the conversation
 * @param {Invocation} invocation
 */
export function rejectIgnoredEdit(scope, call, { name, args }) {
  for (const { id, editedArgs, shownArguments } of call.interrupts) {
    if (editedArgs === undefined) continue;
    const originals = [call.args, tryParseJson(shownArguments ?? "")].filter((original) => original !== undefined);
    if (!originals.some((original) => ignoresEdit(args, original, editedArgs))) continue;
    throw failRun(
      scope,
      "edit_not_supported",
      `The decision about the interrupt ${id} has editedArgs, but ${name} gets the original arguments. Pass the edited ones to the tool. Or approve the call as it is, or deny it.`,
    );
  }
}
