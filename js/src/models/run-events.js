// The journal keeps only what most replays need. The rare decisions that need more read the log again.
import { isStepRecord } from "../events.js";
/** @import { Execution, Json } from "../types.js" */

/**
 * Yields the events and the step records of the failed runs that a run retries, and then its own.
 * @param {Execution} execution
 * @returns {AsyncGenerator<Json>}
 */
export async function* eventsWithRetriedRuns({ runId, earlierRecords }) {
  const runIds = [];
  for (let id = runId; id; id = (await earlierRecords.read(id, "?")).retryOf) runIds.unshift(id);
  for (const id of runIds) {
    // Among the events, a step record lacks its content.
    const records = new Map();
    for await (const { offset, event } of envelopesOf(earlierRecords, id, "records")) records.set(offset, event);
    for await (const { offset, event } of envelopesOf(earlierRecords, id, "events")) yield records.get(offset) ?? event;
  }
}

/**
 * @param {Execution["earlierRecords"]} reader
 * @param {string} runId
 * @param {"events" | "records"} route
 * @returns {AsyncGenerator<{ offset: number, event: Json }>}
 */
async function* envelopesOf(reader, runId, route) {
  for (let from = 0; ;) {
    const page = await reader.read(runId, `/${route}?from=${from}&limit=10000`);
    const envelopes = page[route] ?? []; // the page of a deleted run is empty
    yield* envelopes;
    from = page.next ?? from + envelopes.length;
    const hasMore = from < page.tail;
    if (!hasMore) return;
  }
}

/**
 * Returns the name of the step that an event begins, without its scope and its number. It is empty for other events.
 * @param {Json} event
 */
export function stepBegunBy(event) {
  const fullName = isStepRecord(event) ? event.event?.begin : undefined;
  if (typeof fullName !== "string") return "";
  return fullName.slice(fullName.lastIndexOf("/") + 1, fullName.lastIndexOf("#"));
}
