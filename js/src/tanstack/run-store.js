// Implements the store `runs` of TanStack AI's persistence. TanStack keeps a record of each run, with fields such as
// `status` and `startedAt`. Here that record is the field `tanstack` in the metadata of runlog's run. In this file,
// "record" always means TanStack's record, and "run" means runlog's run.
//
// A run can end without TanStack updating its record, for example if its host dies. So the status of an ended run comes
// from the log, unless this store has ended the run itself and has set the flag `tanstackEnded`.
import { rowsOf } from "../cluster/paginated-lists.js";
import { runPath } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { dropHeldRun, findHeldRun } from "../lease/held-run-registry.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { Client, HeldRun, RunInfo } from "../types.js" */

/**
 * Converts the fields of a record into metadata. Each value becomes JSON text, so that a PATCH replaces it. A PATCH
 * would merge an object with the old value.
 * @param {Record<string, unknown>} fields
 */
const toMetadata = (fields) =>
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
function recordOf(run) {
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

/**
 * Keeps TanStack's records of runs in the runs themselves.
 * @param {Client} log
 * @returns {import("../../tanstack.js").RunlogPersistence["stores"]["runs"]}
 */
export function runStore(log) {
  const tenant = log._tenant;
  /**
   * @param {string} runId
   * @param {Record<string, unknown>} metadata
   * @returns {Promise<RunInfo>}
   */
  const patch = async (runId, metadata) =>
    tenant.received(await log._nodes.json(runPath(tenant.inCluster(runId)), { method: "PATCH", json: { metadata } }));

  return {
    async createOrResume({ runId, threadId, status = "running", ...fields }) {
      const tanstack = toMetadata({ status, ...fields });
      let run = await log.run(runId);
      if (!run) {
        try {
          // Create the run with a lease, so the cluster ends it if this host dies. The held run's `use` is "idle" until
          // other code takes it, for example to write its events.
          await log._leases.acquire(
            tenant.sent({ runId, threadId, parentRunId: fields.parentRunId, metadata: { tanstack } }),
            "idle",
          );
        } catch (error) {
          // Somebody else has just created it.
          if (!hasCode(error, "run_exists", "lease_held", "run_ended")) throw error;
        }
        run = await log.run(runId);
      }
      return recordOf(run) ?? recordOf(await patch(runId, { tanstack }));
    },

    async update(runId, fields) {
      const run = await log.run(runId);
      if (!run) return;
      const { changes, runToEnd } = planUpdate(log, runId, run, fields);
      if (Object.keys(changes).length > 0)
        await patch(runId, { tanstack: toMetadata(changes), ...(runToEnd && { tanstackEnded: true }) });
      if (runToEnd) await endIdleRun(runToEnd, fields);
      if (fields.cancelRequested) await log.cancel(runId);
    },

    get: async (runId) => recordOf(await log.run(runId)),
    listByThread: (threadId) => listRecords(log, { threadId }),
    listByParentRun: (parentRunId) => listRecords(log, { parentRunId }),
    // The running records whose `detachedSince`, which TanStack sets, is at least `ttlMs` ago.
    listReclaimable: async ({ now, ttlMs }) =>
      running(await listRecords(log, { status: "running" })).filter(
        ({ detachedSince }) => detachedSince <= now - ttlMs,
      ),
    findActiveRun: async (threadId) => running(await listRecords(log, { threadId, status: "running" })).at(-1) ?? null,
  };
}

const running = (/** @type {any[]} */ records) => records.filter(({ status }) => status === "running");

/**
 * @param {Client} log
 * @param {Record<string, string>} filter
 * @returns {Promise<any[]>} TanStack's records, ordered by start
 */
async function listRecords(log, filter) {
  const tenant = log._tenant;
  const records = [];
  const tenantFilter = tenant.prefix && { prefix: tenant.prefix };
  const query = new URLSearchParams({
    ...tenant.sent(filter),
    ...tenantFilter,
    order: "asc",
    limit: "1000",
    consistency: "linearizable",
  });
  for await (const run of rowsOf(log._nodes, "runs", query)) records.push(recordOf(tenant.received(run)));
  return records.filter(Boolean).sort((a, b) => a.startedAt - b.startedAt);
}

/**
 * Decides which fields an update writes into the record, and whether this store must end the run. Usually it writes all
 * fields, and ends nothing. Only a final status for an open run needs more, which depends on who holds the lease.
 * @param {Client} log
 * @param {string} runId
 * @param {RunInfo} run
 * @param {any} fields
 * @returns {{ changes: Record<string, unknown>, runToEnd?: HeldRun }} `runToEnd` is set if this process holds the run,
 *   and nothing writes its events
 */
function planUpdate(log, runId, run, fields) {
  const endsOpenRun = fields.status && fields.status !== "running" && !run.ended;
  if (!endsOpenRun) return { changes: fields };
  const heldRun = findHeldRun(log._tenant.inCluster(runId), run.lease?.holder);
  // `heldRun` exists if this process has the lease. The lease counts as this store's if its own client renews it
  // (`keeper`), or if several clients of the process have acquired the run (`shared`). The store then ends an idle run.
  // Any other run is left to the code that uses it.
  if (heldRun && (heldRun.keeper === log._leases || heldRun.shared))
    return { changes: fields, runToEnd: heldRun.use === "idle" ? heldRun : undefined };
  // No host holds the lease, so the final status contradicts nobody.
  if (run.lease?.state !== "held") return { changes: fields };
  // Another host has taken the run over. This host must not end it, so it drops the fields about the end.
  const { status: _status, finishedAt: _finishedAt, error: _error, ...changes } = fields;
  return { changes };
}

/**
 * Ends a run that has a record but no writer of events. Otherwise the cluster would consider its host lost.
 * @param {HeldRun} heldRun
 * @param {any} record
 */
async function endIdleRun(heldRun, { status, error }) {
  const { runId, threadId } = heldRun;
  const last =
    status === "failed"
      ? { type: "RUN_ERROR", message: error?.message ?? "the run failed", code: error?.code }
      : { type: "RUN_FINISHED", threadId, runId, ...(status === "aborted" && { outcome: { type: "cancelled" } }) };
  try {
    const events = heldRun.tail === 0 ? [{ type: "RUN_STARTED", threadId, runId }, last] : [last];
    await heldRun.append(events.map(serializeEvent));
  } catch {
    // The end could not be stored. Give the lease up, so that the run does not stay with this process.
    await heldRun.release().catch(() => {});
  }
  dropHeldRun(heldRun);
}
