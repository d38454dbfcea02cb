// With the option `approvalsNeed: "write"`, only a credential with that permission may approve a tool call. But
// TanStack's `chat` also accepts approvals that it finds in the messages, and a frontend can write those. So such a
// tool checks the interrupts in the log before it runs.
import { isApprovedBy, isRestricted } from "../conversation/interrupts-and-decisions.js";
import { interruptedCalls } from "./interrupted-call-ids.js";
/** @import { History } from "../types.js" */

/**
 * Returns a function that reports whether a tool call may run, which `chat` considers approved.
 * @param {"write" | undefined} needs the permission that an approver needs
 * @param {History["interrupts"]} interrupts
 * @param {string} runId
 */
export function approvalCheck(needs, interrupts, runId) {
  return (/** @type {string} */ id, /** @type {string} */ toolName) => {
    // A tool call can have two ids, because the transcript renames a call if the model has used its id before.
    const relevantInterrupts = interrupts.filter((entry) =>
      interruptedCalls([entry]).some(({ idInChat, idInTranscript }) => idInChat === id || idInTranscript === id),
    );
    // Without a restriction, `chat` decides alone. With one, only a decision in this run's `resume` counts, because
    // the cluster has checked who sent that.
    if (!needs && !relevantInterrupts.some(({ interrupt }) => isRestricted(interrupt))) return true;
    return relevantInterrupts.some(
      (entry) => isApprovedBy(entry, runId) && entry.interrupt.metadata?.toolName === toolName,
    );
  };
}
