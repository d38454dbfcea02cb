// The retry of a failed run reuses the results of its steps. The node sends the step records of the failed runs,
// without the failures that must run again. This file converts them, so that they look like the records of an earlier
// host.
import { attachEvents } from "./step-record.js";

/**
 * @typedef {Object} Retried a record as the node sends it
 * @property {any} event the record. It has `begin` at the start of a step, and `step` at its end
 * @property {any[]} [events] the events that the record refers to
 * @property {boolean} [optional] the retry need not call this step
 */

/** Marks the records of retried runs. No real lease has this epoch. */
const retriedRunEpoch = -1;

/**
 * Converts the records. It removes their token usage, which the failed runs have counted already.
 * @param {Retried[]} retried
 * @returns {import("./step-record.js").Stored[]}
 */
export function retriedRecords(retried) {
  return withoutGiveUp(retried).map(({ event, events, optional }) => {
    const record = {
      ...event,
      retried: true,
      notes: event.notes?.filter((/** @type {import("./terminal-event.js").Note} */ { usage }) => !usage),
    };
    attachEvents(record, events ?? []);
    return { record, epoch: retriedRunEpoch, time: 0, optional };
  });
}

/**
 * Old records have the failure of the AI SDK's loop as the *result* of a model step, with the field `gaveUp`. The
 * node takes that for a success and sends it, so the retry would only fail again. This removes that outcome, and the
 * failures directly before it. The start records among them become optional. For example:
 *
 *     before:  begin a, result a, begin model#1, error model#1, begin model#2, gaveUp model#2
 *     after:   begin a, result a, begin model#1, begin model#2 (optional)
 *
 * The failure stays if the agent has caught it, and has finished another step.
 * @param {Retried[]} records
 */
function withoutGiveUp(records) {
  const gaveUpAt = records.findLastIndex(
    ({ event }) => /(^|\/)model#\d+$/.test(event.step) && typeof event.value?.gaveUp === "string",
  );
  if (gaveUpAt < 0) return records;
  const isSuccess = (/** @type {Retried} */ { event }) =>
    event.step !== undefined && event.error === undefined && !event.interrupted;

  // The failures begin with the first outcome after the last success.
  const lastSuccessAt = records.slice(0, gaveUpAt).findLastIndex(isSuccess);
  const firstFailureAt = records.findIndex(({ event }, i) => i > lastSuccessAt && event.step !== undefined);
  const failedSteps = records.slice(firstFailureAt, gaveUpAt + 1).flatMap(({ event }) => event.step ?? []);

  // If one of the failed steps begins again, the records from there on are those of an earlier retry.
  const earlierRetryAt = records.findIndex(({ event }, i) => i > gaveUpAt && failedSteps.includes(event.begin));
  const end = earlierRetryAt < 0 ? records.length : earlierRetryAt;
  const wasCaught = records.slice(gaveUpAt + 1, end).some(isSuccess);
  if (wasCaught) return records;

  const withoutOutcomes = records
    .slice(firstFailureAt, end)
    .filter(({ event }) => event.step === undefined)
    .map((record) => ({ ...record, optional: true }));
  return [...records.slice(0, firstFailureAt), ...withoutOutcomes, ...records.slice(end)];
}
