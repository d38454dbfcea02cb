// Implements the store `runs` of TanStack AI's persistence. It keeps TanStack's *record* of a run, with fields such as
// `status` and `startedAt`, in the metadata of runlog's *run*.
//
// The store creates a missing run with a lease, so the cluster ends it if this host dies. Such a held run is *idle*
// until other code of this process takes it to write its events. If none does, the store must also end the run.
import { rowsOf } from "../cluster/paginated-lists.js";
import { runPath } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { dropHeldRun, findHeldRun } from "../lease/held-run-registry.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { recordOf, toMetadata } from "./run-record.js";
/** @import { Client, HeldRun, RunInfo } from "../types.js" */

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
      // With `tanstackEnded`, readers trust the record's status. Otherwise that of an ended run comes from the log.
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
 * @returns {{ changes: Record<string, unknown>, runToEnd?: HeldRun }}
 */
function planUpdate(log, runId, run, fields) {
  const endsOpenRun = fields.status && fields.status !== "running" && !run.ended;
  if (!endsOpenRun) return { changes: fields };
  const heldRun = findHeldRun(log._tenant.inCluster(runId), run.lease?.holder);
  if (heldRun && isHeldFor(log, heldRun)) {
    // A run that is not idle is ended by the code that writes its events.
    return { changes: fields, runToEnd: heldRun.use === "idle" ? heldRun : undefined };
  }
  const hasOtherHost = run.lease?.state === "held";
  return { changes: hasOtherHost ? withoutEnd(fields) : fields };
}

/**
 * Reports whether a lease of this process counts as that of a client: the client renews it, or several clients have
 * acquired the run together.
 * @param {Client} log
 * @param {HeldRun} heldRun
 */
const isHeldFor = (log, heldRun) => heldRun.keeper === log._leases || heldRun.shared;

/**
 * Drops the fields about the end of a run. After a takeover, only the new host may set them.
 * @param {any} fields
 */
function withoutEnd(fields) {
  const { status: _status, finishedAt: _finishedAt, error: _error, ...others } = fields;
  return others;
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
