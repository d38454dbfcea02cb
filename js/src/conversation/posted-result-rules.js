// A frontend runs some tools itself, and posts their results in its list of messages. But not every call without a
// result is the frontend's: a host may still be running it, or may have been cut off. This file decides which results
// are accepted.
//
// For example, a reply calls `getLocation`, a tool of the browser, and `pay`, which needs an approval. The run ends
// with an interrupt for `pay`. By the rule "pending", the frontend may send a result only for `getLocation`. By the
// rule "open", it may for both. Once the conversation has gone on, a result is *late*, and needs "pending".
import { findCall } from "./tool-call-ids.js";
import { queuedIn } from "./posted-queue-edits.js";
/** @import { Branch, Json } from "../types.js" */
/** @import { PostedResult, Version, Rules, ThreadState } from "./posted-messages-plan.js" */

/**
 * Reports whether the frontend may send the result of a tool call that has none.
 * @param {PostedResult} posted
 * @param {Version} parent the branch that the new run would continue
 * @param {ThreadState} state
 * @param {Rules} rules those for this kind of frontend
 */
export function maySendResult({ result, isLate }, parent, { thread, newest, calls = [] }, { resultsForCalls }) {
  // The rule "open" only needs a reply that has ended. On an older branch, it always has.
  if (resultsForCalls === "open" && !isLate) return parent !== newest || thread.runs[0].ended;

  const isQueued = queuedIn(thread).some(({ toolCallId }) => toolCallId === result.toolCallId);
  return !isQueued && isLeftToFrontend(result.toolCallId, calls, parent.branch.interrupts);
}

/**
 * The rule "pending": reports whether the agent has left a call without a result to the frontend.
 * @param {string} toolCallId
 * @param {Json[]} calls the tool history of the branch
 * @param {Branch["interrupts"]} interrupts
 */
export function isLeftToFrontend(toolCallId, calls, interrupts) {
  const call = calls.find((logged) => logged.toolCallId === toolCallId);
  if (!call) return false;

  // A call needs a decision instead of a result if it has an interrupt: of its own run, or an open one of a later run.
  const interruptsOfRun = interrupts.filter(({ runId }) => runId === call.runId);
  const callIdsOfRun = calls.filter(({ runId }) => runId === call.runId).map((logged) => logged.toolCallId);
  const openInterrupts = interrupts.filter(({ status }) => status === "pending");
  // The log adds a suffix to a reused call id, so an interrupt can name the call by another id. `findCall` converts it.
  const hasInterrupt = [...interruptsOfRun, ...openInterrupts].some(
    ({ interrupt }) => interrupt?.toolCallId && findCall(callIdsOfRun, interrupt.toolCallId) === toolCallId,
  );
  if (hasInterrupt) return false;

  // A run that ends normally marks the calls that it leaves to the frontend.
  if (call.status === "pending") return true;
  // A run that ends with interrupts marks none, so its other calls count as the frontend's (`getLocation`). The
  // exception is TanStack AI, whose interrupts have the kind "approval". It also holds the server's tools back until
  // the decision.
  return (
    interruptsOfRun.length > 0 && interruptsOfRun.every(({ interrupt }) => interrupt?.metadata?.kind !== "approval")
  );
}
