// Some libraries put the error of a model call into a stream, and some agents catch it. The agent then returns, and its
// run would complete without a reply. So a run fails if nothing follows its last, failed model call.
//
// The call leaves the note `failedCall`, unless it is silent. The log says what has followed, also on earlier hosts.
// For an adapter, the note names the step in which its loop gives up.
import { RunlogError } from "../errors.js";
import { isModelCall } from "../records/dropped-model-calls.js";
import { errorOf } from "../records/failures.js";
import { parseRow, recordsPath } from "../records/journal-requests.js";
import { nameIn } from "../records/step-record.js";
/** @import { Execution, Finished, HeldRun, Nodes } from "../types.js" */
/** @import { Reply } from "../models/reply-record.js" */

/**
 * @typedef {{ offset: number, record: Finished & { begin?: string } }} Placed a record. Those of retried runs have the
 *   offset 0
 */

/**
 * Throws if no step and no event has followed the last model call that has failed.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 */
export async function rejectFailedLastCall(nodes, heldRun, execution) {
  const name = execution.scope().notes.findLast(({ failedCall }) => failedCall)?.failedCall;
  if (name === undefined) return;
  const { records, tail } = await readRecords(nodes, heldRun);
  const at = indexOfFailure(records, name);
  if (at < 0 || hasParallelReply(records.slice(0, at), name)) return;

  const { offset, record } = records[at];
  const later = records.slice(at + 1);
  const hasLaterEvent = tail - offset - 1 > later.filter((placed) => placed.offset > 0).length;
  if (hasLaterEvent || later.some((placed) => isFurtherWork(nameIn(placed.record), name))) return;

  // The provider's text stays out of the message, which readers get. With the cause, a retry repeats the call.
  const cause = record.step === name ? errorOf(record, { name }) : undefined;
  throw new RunlogError("model_call_failed", "The last model call has failed, and nothing has followed it.", { cause });
}

/**
 * Finds the outcome of a failed call. A retry can lack it, and have only that of the step around it.
 * @param {Placed[]} records
 * @param {string} name
 */
function indexOfFailure(records, name) {
  const at = records.findLastIndex(({ record }) => record.step === name);
  return at >= 0 ? at : records.findIndex(({ record }) => record.notes?.some(({ failedCall }) => failedCall === name));
}

/**
 * Reports whether readers have got another reply while a call was running. Only timing has put the failure last.
 * @param {Placed[]} earlier the records before the failure
 * @param {string} call
 */
function hasParallelReply(earlier, call) {
  const start = earlier.findIndex(({ record }) => record.begin === call);
  const isReply = (/** @type {Placed} */ { record }) =>
    isModelCall(record.step ?? "") && /** @type {Reply | undefined} */ (record.value)?.messageId !== undefined;
  return start >= 0 && earlier.slice(start).some(isReply);
}

/**
 * Reports whether a step counts as following a call. The steps around the call only end after it. Another model call
 * counts by its events, so that a silent one does not.
 * @param {string | undefined} step
 * @param {string} call
 */
const isFurtherWork = (step, call) => step !== undefined && !call.startsWith(`${step}/`) && !isModelCall(step);

/**
 * Returns the records of the runs that this one retries, and then its own.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
async function readRecords(nodes, { runId, signal }) {
  /** @type {Placed[]} */
  const records = [];
  for (let from; ;) {
    const page = await nodes.json(recordsPath(runId, from, false), { signal, patienceMs: Infinity });
    for (const { event } of page.retried ?? []) records.push({ offset: 0, record: event });
    for (const { offset, stored } of page.records.map(parseRow)) records.push({ offset, record: stored.record });
    if (page.next >= page.tail) return { records, tail: /** @type {number} */ (page.tail) };
    from = page.next;
  }
}
