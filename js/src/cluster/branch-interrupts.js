// A thread has one list of interrupts for all its branches. This file selects those that belong to one branch, or to a
// page of that branch.
import { withoutReuseSuffix } from "../conversation/tool-call-ids.js";
/** @import { History, Thread } from "../types.js" */

/**
 * Returns the interrupts that some runs have raised.
 * @param {Thread} thread
 * @param {string[]} runIds
 */
export function interruptsOf({ interrupts }, runIds) {
  const interruptedRuns = new Set(runIds);
  return interrupts.filter(({ runId }) => interruptedRuns.has(runId));
}

/**
 * Returns the interrupts whose tool call is on a page, and those without a call. The others are left out because models
 * reuse the ids of calls. The newest page also gets all open interrupts.
 * @param {History["interrupts"]} interrupts
 * @param {History["messages"]} messages of the page
 * @param {boolean} isNewest
 */
export function interruptsOfPage(interrupts, messages, isNewest) {
  const callIds = new Set(messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }) => id));
  // The log adds a suffix to a reused id. If only another branch has used "x" before, the interrupt has "x--2", but the
  // page has "x". So the newest page also tries the id without its suffix.
  const isOnPage = (/** @type {string} */ id) => callIds.has(id) || (isNewest && callIds.has(withoutReuseSuffix(id)));
  return interrupts.filter(
    ({ interrupt, status }) =>
      !interrupt?.toolCallId || isOnPage(interrupt.toolCallId) || (isNewest && ["pending", "expired"].includes(status)),
  );
}
