// A process gets the lease of a run in two ways: a claim assigns the run to it, or it requests the lease itself. This
// file creates the `HeldRun` for each of them.
import { runPath } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { Clock } from "./clock.js";
import { HeldRun } from "./held-run.js";
/** @import { Nodes } from "../types.js" */
/** @import { Wanted } from "./leases.js" */

/**
 * @typedef {Object} Host the client that will hold a run
 * @property {Nodes} nodes
 * @property {import("../cluster/append-batching.js").AppendBatcher} appends
 * @property {string} holder the name under which it holds leases
 * @property {number} leaseMs its default
 * @property {number} takeoverMs its default
 */

/** The token of a claim serves the reads at the start of a run. A later read must see what was deleted since. */
const claimTokenMs = 1000;

/**
 * Returns the held run for a run that a claim has assigned.
 * @param {Host} host
 * @param {import("./claims.js").Claimed} run
 * @param {import("./concurrency-slots.js").Slot} slot
 */
export function heldRunOfClaim(host, run, slot) {
  const { runId, threadId, epoch, tail, askedAt, retryOf, firstRunId, createdBy, scheduledAt } = run;
  // The run has no step records of its own, and continues none: neither as the retry of a failed run, nor from
  // `earlier` runs that have resumed the same interrupt.
  const hasNoStepRecords = !retryOf && run.records?.length === 0 && run.earlier?.length === 0;
  const tokenExpiresAt = performance.now() + claimTokenMs;
  return new HeldRun(host.nodes, host.appends, {
    runId,
    threadId,
    holder: host.holder,
    epoch,
    tail,
    leaseMs: host.leaseMs,
    takeoverMs: Math.max(run.takeoverMs, host.takeoverMs),
    askedAt,
    retryOf,
    firstRunId,
    createdBy,
    scheduledAt,
    claim: {
      slot,
      hasNoStepRecords,
      limited: Boolean(run.limit),
      callerRunId: run.callerRunId,
      clock: run.clock,
      instance: run.instance,
      stayMs: run.stayMs,
      get token() {
        return performance.now() < tokenExpiresAt ? run.token : undefined;
      },
    },
  });
}

/**
 * Requests the lease from the cluster, which creates the run if it does not exist.
 * @param {Host} host
 * @param {Wanted} wanted
 * @returns {Promise<HeldRun>}
 */
export async function requestLease(host, wanted) {
  const { runId, threadId, onBusy, parentRunId, metadata, retries, signal } = wanted;
  const { nodes, appends, holder } = host;
  const leaseMs = wanted.leaseMs ?? host.leaseMs;
  const takeoverMs = wanted.takeoverMs ?? host.takeoverMs;
  const askedAt = performance.now();
  try {
    // With `started: false`, the cluster leaves RUN_STARTED to this host.
    const run = await nodes.json("/v1/runs", {
      method: "POST",
      signal,
      urgent: true,
      headers: { "Idempotency-Key": crypto.randomUUID() },
      json: { runId, threadId, holder, leaseMs, takeoverMs, onBusy, parentRunId, metadata, retries, started: false },
    });
    // A retry has the creator of the run with which the retries began.
    const { createdBy } = run.firstRunId ? await nodes.json(runPath(run.firstRunId), { signal, urgent: true }) : run;
    const heldRun = new HeldRun(nodes, appends, { ...run, createdBy, holder, leaseMs, takeoverMs, askedAt });
    // A test can advance the cluster's clock, and `skippedMs` says how far it has. Without a claim, step records have
    // the times of their host, and not those of the log. So each such host adds the whole `skippedMs` to its own clock,
    // and the hosts of a run agree.
    if (run.skippedMs !== undefined) {
      heldRun.clock = new Clock({ skippedMs: 0 });
      heldRun.clock.skipTo(run.skippedMs);
    }
    return heldRun;
  } catch (error) {
    // Only one error has a remedy: the caller has named no thread, and the run exists in one. A run that is taken over
    // keeps its thread, so the second request names that thread.
    if (threadId !== undefined || !hasCode(error, "run_exists")) throw error;
    return requestLease(host, { ...wanted, threadId: error.problem?.run.threadId });
  }
}
