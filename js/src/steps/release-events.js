// A host can give up a run before the agent has ended: after a cancel, during a drain (its graceful shutdown), because
// the run only waits, or because its code does not fit the run's step records. This file has what the host writes to
// the log then.
import { jobsLevel } from "../cluster/levels.js";
import { RunlogError, hasCode } from "../errors.js";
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
  const startRecords = parts.outbox.takeUnsent();
  const events = [...unrecordedUsage(parts.functions), ...stopEvents(parts)];
  return [...startRecords, ...events.map(serializeEvent)];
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
function stopEvents({ heldRun, journal, functions }) {
  const { reason } = heldRun.signal;
  // After a cancel, each running tool gets a result. The cluster would add results for the tool calls that this run has
  // made, but it would miss an approved call, which the interrupted run has made.
  if (hasCode(reason, "cancelled"))
    return [...functions.toolCallIds].map((id) => resultEvent(id, cancelledResult, { interrupted: true }));
  // A `released` record keeps the next lease from counting as a takeover. `cutOff` says that a serverless invocation
  // has run out of time. An old cluster without step records gets no record, because it would show it to readers.
  if (hasCode(reason, "released") && journal.clusterHasRecords)
    return [stepRecord({ released: true, cutOff: heldRun.isCutOff || undefined })];
  return [];
}

/**
 * Leaves the run to the other hosts if this one cannot follow its records. It reports whether it has done so.
 * @param {Parts} parts
 */
export async function giveBackIfDiverged({ heldRun, halt, level }) {
  const { reason } = halt.signal;
  // Only a run of `serve` (`served`) is assigned to another host afterwards. That host may have code that fits.
  if (!hasCode(reason, "steps_diverged") || !heldRun.served || heldRun.test) return false;
  // Giving a run back needs a cluster with at least this level, which is the version of its rules.
  if (!(await level.has(jobsLevel, heldRun.signal, Infinity))) return false;
  // This record keeps the next lease from counting as a takeover.
  await heldRun.appendWhole([serializeEvent(stepRecord({ released: true }))]);
  if (!(await heldRun.giveBack(reason.message))) return false;
  heldRun.stop(new RunlogError("released", "this host cannot follow the records of the run", { cause: reason }));
  return true;
}
