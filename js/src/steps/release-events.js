// A host can give up a run before the agent has ended: after a cancel, during a drain (its graceful shutdown), or
// because the run only waits. This file builds the host's last append, with what would otherwise be lost.
import { hasCode } from "../errors.js";
import { cancelledResult, resultEvent, stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { reportedUsage } from "../records/terminal-event.js";
/** @import { Parts } from "../types.js" */
/** @import { RunningFunctions } from "./running-functions.js" */

/**
 * Returns the serialized events of the host's last append.
 * @param {Parts} parts
 */
export function eventsBeforeRelease(parts) {
  // The outbox defers the start records of some steps to a later append. This is the last one that can take them.
  const startRecords = parts.outbox.takeDeferred();
  const events = [...unrecordedUsage(parts.functions), ...stopEvents(parts)];
  return [...startRecords, ...events.map(serializeEvent)];
}

/**
 * Returns the serialized fallback results of a cancelled run, with one append for each call. The append with a call's
 * real result can still be under way. The log then rejects one of the two, and that must not affect other calls.
 * @param {Parts} parts
 */
export function resultsBeforeRelease({ heldRun, steps }) {
  if (!hasCode(heldRun.signal.reason, "cancelled")) return [];
  return steps.fallbackResults.afterCancel().map((events) => events.map(serializeEvent));
}

/**
 * Returns a record with the tokens of the attempts that get no record of their own.
 * @param {RunningFunctions} functions
 */
function unrecordedUsage(functions) {
  const usage = reportedUsage([...functions.unrecordedAttempts].flatMap((attempt) => attempt.usage));
  return usage.length > 0 ? [stepRecord({ usage })] : [];
}

/**
 * Returns the events that depend on why the host has stopped.
 * @param {Parts} parts
 */
function stopEvents(parts) {
  const { reason } = parts.heldRun.signal;
  if (hasCode(reason, "cancelled")) return resultsOfRunningTools(parts.functions);
  if (hasCode(reason, "released")) return releaseRecords(parts);
  return [];
}

/**
 * Gives each running tool the result "cancelled". The cluster does that only for the tool calls that this run has made.
 * It would miss an approved call, which the interrupted run has made.
 * @param {RunningFunctions} functions
 */
function resultsOfRunningTools({ toolCallIds }) {
  return [...toolCallIds].map((id) => resultEvent(id, cancelledResult, { interrupted: true }));
}

/**
 * Returns the record that keeps the next lease from counting as a takeover.
 * @param {Parts} parts
 */
function releaseRecords({ heldRun, journal }) {
  // A cluster that is too old for step records would show it to readers.
  if (!journal.clusterHasRecords) return [];
  // `cutOff` says that a serverless invocation has run out of time.
  return [stepRecord({ released: true, cutOff: heldRun.isCutOff || undefined })];
}
