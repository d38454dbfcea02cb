// When the agent has returned and its steps have ended, the host checks the run's tool calls and interrupts. Only then
// does it write RUN_FINISHED. A check that fails makes the run fail instead.
import { lifetimesLevel, retriesLevel } from "../cluster/levels.js";
import { expectsApproval, isRestricted } from "../conversation/interrupt-options.js";
import { warnOfUnknownCalls } from "../runtime/determinism-warnings.js";
/** @import { Parts, Scope } from "../types.js" */

/**
 * Starts the checks one by one. The caller awaits each promise before it takes the next. An async function would add
 * promise hops to the end of the run.
 * @param {Parts} parts
 * @param {Scope} agentScope its `notes` have the interrupts that the agent has raised
 * @returns {Generator<unknown>}
 */
export function* completionChecks({ steps, nodes, heldRun, journal, level }, agentScope) {
  const { test, signal } = heldRun;
  const isReplayCheck = test?.onlyReads;
  if (!test) yield warnOfUnknownCalls(nodes, heldRun, agentScope.notes, journal.toolCalls.ids);
  if (!isReplayCheck) yield steps.approved.check((callId) => isExecutedOrInterrupted(steps, callId));

  const interrupts = agentScope.notes.map(({ interrupt }) => interrupt);
  if (!isReplayCheck) {
    for (const check of steps.lastChecks) check(interrupts.some(Boolean));
  }

  // An older node would ignore these options of an interrupt. For example, it would let everybody decide. So they need
  // a minimum level of the cluster.
  if (interrupts.some(expectsApproval))
    yield level.need(lifetimesLevel, "an interrupt that expects an approval", signal, Infinity);
  if (interrupts.some(isRestricted)) yield level.need(retriesLevel, "an interrupt that needs write", signal, Infinity);
}

/**
 * Reports whether an approved tool call has run, or is the subject of a new interrupt. If this run has made a call with
 * the same id, the interrupt is about that call.
 * @param {Parts["steps"]} steps
 * @param {string} callId
 */
const isExecutedOrInterrupted = (steps, callId) =>
  steps.toolPlaces.has(callId) || (steps.asksAbout(callId) && !steps.hasCall(callId));
