// When the agent has returned and its steps have ended, the host checks the run's tool calls and interrupts. Only then
// does it write RUN_FINISHED. A check that fails makes the run fail instead.
import { warnOfUnknownCalls } from "../runtime/determinism-warnings.js";
/** @import { Execution, HeldRun, Journal, Nodes, Scope } from "../types.js" */

/**
 * By the field of a note: registers the check that reads it. A host may skip all other code that would do so.
 * @type {Map<string, (execution: Execution) => unknown>}
 */
export const noteReaders = new Map();

/**
 * Starts the checks one by one. The caller awaits each promise before it takes the next. This is a generator, because
 * an async function would delay the end of the run by further microtasks.
 * @param {Object} dependencies
 * @param {Execution} dependencies.execution
 * @param {Nodes} dependencies.nodes
 * @param {HeldRun} dependencies.heldRun
 * @param {Journal} dependencies.journal
 * @param {Scope} agentScope
 * @returns {Generator<unknown>}
 */
export function* completionChecks({ execution, nodes, heldRun, journal }, agentScope) {
  const { test } = heldRun;
  if (!test) yield warnOfUnknownCalls(nodes, heldRun, agentScope.notes, journal.toolCalls.ids);
  if (test?.onlyReads) return;
  // Fail the run if it has approved a tool call, and has then skipped it.
  yield execution.approved.check((callId) => isExecutedOrInterrupted(execution, callId));
  const endsWithInterrupt = agentScope.notes.some(({ interrupt }) => interrupt);
  for (const field of agentScope.notes.flatMap(Object.keys)) noteReaders.get(field)?.(execution);
  for (const check of execution.lastChecks) yield check(endsWithInterrupt);
}

/**
 * Reports whether an approved tool call has run, or is the subject of a new interrupt. If this run has made a new call
 * with the same id, the interrupt is about that call, and does not count.
 * @param {Execution} execution
 * @param {string} callId
 */
const isExecutedOrInterrupted = (execution, callId) =>
  execution.toolPlaces.has(callId) || (execution.asksAbout(callId) && !execution.hasCall(callId));
