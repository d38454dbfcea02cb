// Before its first step, a host reads the journal of its run: the step records and events of the earlier hosts. This
// file has the requests for that, and parses the rows of their responses. journal.js sorts what they return.
import { runPath } from "../cluster/api-paths.js";
/** @import { Stored } from "./step-record.js" */

/**
 * Returns the path of a page of step records. The first page also has the records of two kinds of other runs:
 * - `earlier`: those that have resumed the same interrupt, and did not finish
 * - `retried`: the failed runs that this one retries
 * @param {string} runId
 * @param {number | undefined} from undefined for the first page
 * @param {boolean} joined whether the node may join a start record with its outcome into one row
 */
export function recordsPath(runId, from, joined) {
  const start = from === undefined ? "from=0&earlier=true&retried=true" : `from=${from}`;
  const query = `limit=10000&rows=true&joined=${joined}&consistency=linearizable`;
  return runPath(runId, `/records?${start}&${query}`);
}

/**
 * Returns the path of a page of events, without the step records.
 * @param {string} runId
 * @param {number} from
 * @param {number} tail the node must have the log up to this offset
 */
export const eventsPath = (runId, from, tail) =>
  runPath(runId, `/events?from=${from}&limit=10000&records=false&minOffset=${tail}`);

/**
 * Parses one row of a page of records. It is `[offset, epoch, time, record]`. If the node has joined a start record
 * with its outcome, a fifth item has the time between the two, and `stored.time` becomes the time of the start.
 * @param {any[]} row
 * @returns {{ offset: number, stored: Stored }}
 */
export function parseRow(row) {
  // Each replay parses all rows. An array pattern would use an iterator, which is slower.
  const { 0: offset, 1: epoch, 2: time, 3: record, 4: sinceStartMs } = row;
  const joined = row.length > 4;
  return { offset, stored: { record: record ?? {}, epoch, time: joined ? time - sinceStartMs : time, joined } };
}
