// `useChat` writes the user's approvals and the outputs of the frontend's tools into its own copy of a reply. This file
// compares that copy with the reply in the log, and extracts what the log does not have yet.
import { findCall } from "../../conversation/tool-call-ids.js";
import { withAskedBy } from "../../conversation/interrupts-and-decisions.js";
import { resultOf } from "../messages/from-ui-messages.js";
import { noResultText } from "../messages/tool-result-metadata.js";
/** @import { Branch } from "../../types.js" */

/**
 * Returns a decision for each open interrupt. The conversation goes on, so those that the user has not decided on are
 * cancelled.
 * @param {Branch} branch
 * @param {any[]} parts of the frontend's reply
 */
export function resumeOf({ interrupts }, parts) {
  const resume = interrupts
    .filter(({ status }) => status === "pending" || status === "expired")
    .map(({ interruptId, runId, status }) => {
      const { approved, reason } = parts.findLast(({ approval }) => approval?.id === interruptId)?.approval ?? {};
      if (approved === undefined || status === "expired") return { interruptId, status: "cancelled" };
      return withAskedBy({ interruptId, status: "resolved", payload: { approved, reason } }, runId);
    });
  return resume.length > 0 ? resume : undefined;
}

/**
 * Returns the tool messages for the open calls to which the frontend has given an output.
 * @param {any[]} shown the messages of the frontend
 * @param {any} logged a reply
 * @returns {any[]}
 */
export const outputsIn = (shown, logged) =>
  logged.parts.flatMap((/** @type {any} */ part) => {
    // A call that `toUIMessages` has closed is still open in the log. The result of a provider's tool comes from there.
    const isOpen = !part.providerExecuted && (part.state === "input-available" || part.errorText === noResultText);
    const output = isOpen && shownCall(shown, logged, part);
    // The frontend's id can have another suffix (see `sameCall`), so the result gets the id of the log.
    return hasOutput(output) ? resultOf({ ...output, toolCallId: part.toolCallId }) : [];
  });

/**
 * Returns the messages of the log, with the tool outputs that the frontend has not sent yet. A message without such
 * outputs keeps its object.
 * @param {any[]} messages
 * @param {any[]} shown
 * @param {boolean} [keepsApprovals] whether unsent approvals stay, too
 */
export const withUnsentDecisions = (messages, shown, keepsApprovals) =>
  messages.map((message) => {
    const parts = message.parts.map((/** @type {any} */ part) => {
      const waitsForApproval = keepsApprovals && part.state === "approval-requested";
      if (!waitsForApproval && part.state !== "input-available") return part;
      const frontendPart = shownCall(shown, message, part);
      const isAhead = waitsForApproval ? frontendPart?.state === "approval-responded" : hasOutput(frontendPart);
      return isAhead ? frontendPart : part;
    });
    const isSame = parts.every((/** @type {any} */ part, /** @type {number} */ i) => part === message.parts[i]);
    return isSame ? message : { ...message, parts };
  });

/**
 * Reports whether a part has the output or the error of its tool.
 * @param {any} part
 */
export const hasOutput = (part) =>
  part?.state === "output-available" || (part?.state === "output-error" && part.errorText !== noResultText);

/**
 * Returns the frontend's part for a call of a logged reply.
 * @param {any[]} shown
 * @param {{ id: string }} reply
 * @param {any} part
 */
export const shownCall = (shown, reply, part) =>
  sameCall(shown.findLast(({ id }) => id === reply.id)?.parts ?? [], part);

/**
 * Returns the frontend's part for a call of the log. If a model has reused an id, the transcript adds a suffix such as
 * `--2`, which the frontend's copy can lack. `findCall` ignores the suffix if no id is equal.
 * @param {any[]} parts of the frontend
 * @param {any} part of the log
 */
export function sameCall(parts, { toolCallId }) {
  const id = findCall(
    parts.flatMap((shown) => shown.toolCallId ?? []),
    toolCallId,
  );
  return id === undefined ? undefined : parts.findLast((shown) => shown.toolCallId === id);
}
