// The records of the failed runs that a retry continues. The node has removed the failures that run again.
import { attachEvents } from "./step-history.js";

/** @typedef {{ event: any, events?: any[], optional?: boolean }} Retried */

/**
 * Returns the records as those of an earlier host. Their tokens count in their own runs.
 * @param {Retried[]} retried
 * @returns {import("./step-history.js").Stored[]}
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
 * Removes the failures that the node cannot see. Older versions stored the failure of the AI SDK's loop as the result
 * of a step, with `gaveUp`. That failure stays if the agent has caught it, and has finished another step.
 * @param {Retried[]} records
 */
function withoutGiveUp(records) {
  const at = records.findLastIndex(
    ({ event }) => /(^|\/)model#\d+$/.test(event.step) && typeof event.value?.gaveUp === "string",
  );
  if (at < 0) return records;
  const hasFinished = (/** @type {Retried} */ { event }) =>
    event.step !== undefined && event.error === undefined && !event.interrupted;
  const finished = records.slice(0, at).findLastIndex(hasFinished);
  const from = records.findIndex(({ event }, i) => i > finished && event.step !== undefined);
  const failed = records.slice(from, at + 1).flatMap(({ event }) => event.step ?? []);
  // An earlier retry has begun where one of the failed steps begins again.
  const again = records.findIndex(({ event }, i) => i > at && failed.includes(event.begin));
  const end = again < 0 ? records.length : again;
  if (records.slice(at + 1, end).some(hasFinished)) return records;
  const begun = records
    .slice(from, end)
    .flatMap((record) => (record.event.step === undefined ? { ...record, optional: true } : []));
  return [...records.slice(0, from), ...begun, ...records.slice(end)];
}
