// A run can store the denial of a tool call and then fail, so that the interrupt opens again. If the user then approves
// the call, the history still has the denial as the call's result. This file removes it.
import { withoutReuseSuffix } from "./tool-call-ids.js";
import { isApprovedBy } from "./interrupts-and-decisions.js";
/** @import { History } from "../types.js" */

/**
 * Returns a history without the denials that a run overrules with an approval. A denial stays if the conversation has
 * gone on after it. Ids of calls are compared without the suffix that the log adds to a reused id.
 * @param {History} history
 * @param {string} runId
 * @returns {History}
 */
export function withoutOverruledDenials({ messages, interrupts }, runId) {
  const approved = interrupts.filter((entry) => isApprovedBy(entry, runId));
  const ids = new Set(approved.map(({ interrupt }) => withoutReuseSuffix(interrupt.toolCallId ?? "")));
  const lastNonResult = messages.findLastIndex(({ role }) => role !== "tool");
  const remaining = messages.filter(({ toolCallId, metadata }, index) => {
    // A result after the last other message is at the very end, so the conversation has not gone on after it.
    const isOverruled = index > lastNonResult && metadata?.denied && ids.has(withoutReuseSuffix(toolCallId));
    return !isOverruled;
  });
  return { messages: remaining, interrupts };
}
