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
    return { record, epoch: -1, time: 0, optional };
  });
}

/**
 * Removes a failure in an old format, which the node cannot recognise, so that the retry executes those steps again.
 * Older versions stored the failure of the AI SDK's loop as the result of a model step, with `gaveUp`. That failure
 * stays if the agent has caught it, and has finished another step.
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
  const from = records.findIndex(({ event }, i) => i > lastSuccessAt && event.step !== undefined);
  const failedSteps = records.slice(from, gaveUpAt + 1).flatMap(({ event }) => event.step ?? []);

  // If one of the failed steps begins again, the records from there on are those of an earlier retry.
  const earlierRetryAt = records.findIndex(({ event }, i) => i > gaveUpAt && failedSteps.includes(event.begin));
  const end = earlierRetryAt < 0 ? records.length : earlierRetryAt;
  const wasCaught = records.slice(gaveUpAt + 1, end).some(isSuccess);
  if (wasCaught) return records;

  const withoutOutcomes = records
    .slice(from, end)
    .filter(({ event }) => event.step === undefined)
    .map((record) => ({ ...record, optional: true }));
  return [...records.slice(0, from), ...withoutOutcomes, ...records.slice(end)];
}
