// `useChat` writes the user's approvals and the outputs of the frontend's tools into its own copy of a reply. This file
// compares that copy with the reply in the log, and extracts what the log does not have yet.
import { findCall } from "../../conversation/tool-call-ids.js";
import { askedBy } from "../../conversation/interrupts-and-decisions.js";
import { resultOf } from "../messages/from-ui-messages.js";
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
      // With `askedBy`, the decision counts only for this run's interrupt, even if a later run reuses the id.
      return { interruptId, status: "resolved", payload: { approved, reason }, metadata: askedBy(runId) };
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
    if (part.state !== "input-available") return [];
    const frontendParts = shown.findLast(({ id }) => id === logged.id)?.parts ?? [];
    const output = sameCall(frontendParts, part);
    const hasOutput = output?.state === "output-available" || output?.state === "output-error";
    // The frontend's id can have another suffix (see `sameCall`), so the result gets the id of the log.
    return hasOutput ? resultOf({ ...output, toolCallId: part.toolCallId }) : [];
  });

/**
 * Returns the messages of the log, with the approvals and tool outputs that the frontend has not sent yet.
 * @param {any[]} messages
 * @param {any[]} shown
 */
export function withUnsentDecisions(messages, shown) {
  const last = messages.at(-1);
  const frontendParts = shown.find(({ id }) => id === last?.id)?.parts;
  if (!frontendParts) return messages;
  const parts = last.parts.map((/** @type {any} */ part) => {
    const frontendPart = part.toolCallId && sameCall(frontendParts, part);
    const isAhead =
      part.state === "approval-requested"
        ? frontendPart?.state === "approval-responded"
        : part.state === "input-available" && frontendPart?.state?.startsWith("output");
    return isAhead ? frontendPart : part;
  });
  return [...messages.slice(0, -1), { ...last, parts }];
}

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
