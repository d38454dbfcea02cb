// A host can give up a run before the agent has ended: after a cancel, during a drain, or because the run only waits.
// This file builds the host's last append, with what would otherwise be lost.
import { cutOffMetadata } from "../conversation/cut-off-calls.js";
import { hasCode } from "../errors.js";
import { cancelledResult, resultEvent, stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { AppendQueue, Execution, HeldRun } from "../types.js" */
/** @import { RunningFunctions } from "./running-functions.js" */

/**
 * Returns the serialized events of the host's last append.
 * @param {HeldRun} heldRun
 * @param {AppendQueue} appendQueue
 * @param {RunningFunctions} functions
 * @param {import("../usage/run-usage.js").RunUsage} modelCalls
 */
export function eventsBeforeRelease(heldRun, appendQueue, functions, modelCalls) {
  const usageRecords = modelCalls.takeForLastAppend();
  const startRecords = appendQueue.takeDeferred();
  return [...startRecords, ...usageRecords, ...stopEvents(heldRun, functions).map(serializeEvent)];
}

/**
 * Returns the serialized fallback results of a cancelled run, with one append for each call. The append with a call's
 * real result can still be under way. The log then rejects one of the two, and that must not affect other calls.
 * Further appends have the tools that providers have finished in the replies that the cancel cuts off.
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 * @param {RunningFunctions} functions
 */
export function resultsBeforeRelease(heldRun, { fallbackResults, awaitingRequests }, { attemptsWithoutOutcome }) {
  if (!hasCode(heldRun.signal.reason, "cancelled")) return [];
  return [
    ...[...fallbackResults.afterCancel(), ...awaitingRequests.afterCancel()].map((events) =>
      events.map(serializeEvent),
    ),
    ...[...attemptsWithoutOutcome].flatMap((attempt) => attempt.appendsAfterCancel()),
  ];
}

/**
 * Returns the events that depend on why the host has stopped.
 * @param {HeldRun} heldRun
 * @param {RunningFunctions} functions
 */
function stopEvents(heldRun, functions) {
  const { reason } = heldRun.signal;
  if (hasCode(reason, "cancelled")) return resultsOfRunningTools(functions);
  if (hasCode(reason, "released")) return [releaseRecord(heldRun)];
  return [];
}

/**
 * Gives each running tool the result "cancelled". The cluster does that only for the tool calls that this run has made.
 * It would miss an approved call, which the interrupted run has made.
 * @param {RunningFunctions} functions
 */
function resultsOfRunningTools({ toolSteps }) {
  return [...toolSteps].map(([id, { marksCutOff }]) => resultEvent(id, cancelledResult, cutOffMetadata(marksCutOff)));
}

/**
 * Returns the record that keeps the next lease from counting as a takeover.
 * @param {HeldRun} heldRun
 */
const releaseRecord = (heldRun) => stepRecord({ released: true, cutOff: heldRun.isCutOff || undefined });
