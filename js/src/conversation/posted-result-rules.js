// A frontend runs some tools itself, and posts their results in its list of messages (see posted-messages-plan.js).
// This file decides whether such a result may start a run, and whether another tab has sent it already.
import { asSent, findCall } from "./tool-call-ids.js";
import { hasMessage, lastTurnOf } from "./turns.js";
import { queuedIn } from "./posted-queue-edits.js";
/** @import { Json } from "../types.js" */
/** @import { Version, List, Rules, ThreadState } from "./posted-messages-plan.js" */

/**
 * Reports whether the frontend may send the result of a tool call that has none. Not every such call is the frontend's:
 * a host may still be running it, or may have been cut off.
 * @param {Json} result
 * @param {Version} parent the branch that the new run would continue
 * @param {ThreadState} state `newest` is the thread's newest branch, and `calls` the tool history
 * @param {Rules} rules those for this kind of frontend
 */
export function maySendResult({ toolCallId }, parent, { thread, newest, calls = [] }, { resultsForCalls }) {
  // With the rule "open", the frontend may send a result for any call without one, if the reply has ended. Only the
  // newest branch can have a reply that has not ended.
  if (resultsForCalls === "open") return parent !== newest || thread.runs[0].ended;

  // The other rule, "pending", allows only the calls that the agent has left to the frontend. First, the call must be
  // in the tool history, and no result for it may wait in the queue.
  const call = calls.find((logged) => logged.toolCallId === toolCallId);
  if (!call || queuedIn(thread).some((message) => message.toolCallId === toolCallId)) return false;

  // A call with an interrupt needs a decision, and not a result. That interrupt can be one of the call's own run, or an
  // open one of a later run.
  const interruptsOfRun = parent.branch.interrupts.filter(({ runId }) => runId === call.runId);
  const callIdsOfRun = calls.filter(({ runId }) => runId === call.runId).map((logged) => logged.toolCallId);
  const openInterrupts = parent.branch.interrupts.filter(({ status }) => status === "pending");
  // The log adds a suffix to a reused call id, so an interrupt can name the call by another id. `findCall` converts it.
  const hasInterrupt = [...interruptsOfRun, ...openInterrupts].some(
    ({ interrupt }) => interrupt?.toolCallId && findCall(callIdsOfRun, interrupt.toolCallId) === toolCallId,
  );
  if (hasInterrupt) return false;

  // "pending" means that the run has ended and left the call to the frontend.
  if (call.status === "pending") return true;
  // A run that ends with interrupts marks none of its calls as pending. Its calls without an interrupt then count as
  // the frontend's. That does not hold for TanStack AI's interrupts, of the kind "approval": the library holds the
  // server's tools back until the decision, so this call can be the server's.
  return (
    interruptsOfRun.length > 0 && interruptsOfRun.every(({ interrupt }) => interrupt?.metadata?.kind !== "approval")
  );
}

/**
 * Each open tab runs the frontend's tool, and posts its result. If another tab was faster, this returns the run that
 * already continues after the result at the end of the list.
 * @param {List} list `sending` has the messages that the user is sending now, and `earlier` those before them.
 *   `shownRunId` is the last run that this tab has got
 * @param {ThreadState} state
 */
export function runWithResult({ sending, earlier, resume, shownRunId }, { thread, newest }) {
  const [run] = thread.runs;
  const { toolCallId } = earlier.at(-1) ?? {};
  const sendsOnlyResult = sending.length === 0 && !resume?.length && toolCallId;
  const hasMissedRun = shownRunId && run && run.runId !== shownRunId;
  if (!sendsOnlyResult || !hasMissedRun) return undefined;
  // The newest turn must be the one of the list, and have that result. `asSent` removes the suffix with which the log
  // makes a reused call id unique.
  const turn = lastTurnOf(newest.logged);
  const isLogged =
    hasMessage(earlier, turn[0]?.id) && turn.some((message) => asSent(message.toolCallId ?? "") === asSent(toolCallId));
  // After a run that has failed, was cancelled or was lost, the result starts a new run.
  return isLogged && ["running", "waiting", "completed"].includes(run.status) ? run.runId : undefined;
}
