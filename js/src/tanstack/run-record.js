// TanStack AI keeps a *record* of each run, such as `{ status: "running", startedAt: 1700 }`. runlog stores it in the
// metadata of its own run, as `tanstack: { status: '"running"', startedAt: "1700" }`. This file converts between them.
//
// A run can end without TanStack updating its record, for example if its host dies. So the status of an ended run comes
// from the log, unless the store has ended the run itself and has set the flag `tanstackEnded`.
/** @import { RunInfo } from "../types.js" */

/**
 * Converts the fields of a record into metadata. Each value becomes JSON text, so that a PATCH replaces it. A PATCH
 * would merge an object with the old value.
 * @param {Record<string, unknown>} fields
 */
export const toMetadata = (fields) =>
  Object.fromEntries(
    Object.entries(fields).map(([name, value]) => [name, value === undefined ? null : JSON.stringify(value)]),
  );

/** For each status with which a run can end, the status of its record. */
const endings = /** @type {Record<string, string>} */ ({
  completed: "completed",
  cancelled: "aborted",
  failed: "failed",
  lost: "failed",
  waiting: "interrupted",
});

/**
 * Returns TanStack's record of a run, or null if TanStack has not seen the run.
 * @param {RunInfo | null} run
 * @returns {any}
 */
export function recordOf(run) {
  const fields = run?.metadata?.tanstack;
  if (!run || !fields) return null;
  /** @type {any} */
  const record = { runId: run.runId, threadId: run.threadId };
  for (const [name, text] of Object.entries(fields)) record[name] = JSON.parse(text);
  if (!run.ended || run.metadata?.tanstackEnded) return record;
  record.status = endings[run.status] ?? record.status;
  // The run has ended without TanStack, so make the other fields fit its status. An interrupted run is not finished.
  if (record.status === "interrupted") delete record.finishedAt;
  else record.finishedAt ??= run.endedAt;
  if (run.status === "lost") record.error = { message: "the host of this run was lost", code: "host_lost" };
  else if (record.status !== "failed") delete record.error;
  return record;
}
