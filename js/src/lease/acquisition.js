// Gets the lease of a run that may exist already, and that somebody may hold:
//
//   - If this process holds the run and does not need it, it passes the run on, without a new lease.
//   - If this process is busy with the run, or another host holds it, the caller waits for up to its `waitMs`.
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause } from "../platform/timers.js";
import { requestLease } from "./held-run-creation.js";
import { dropIfOrphan, findHeldRun } from "./held-run-registry.js";
/** @import { Nodes } from "../types.js" */
/** @import { HeldRun } from "./held-run.js" */
/** @import { Host } from "./held-run-creation.js" */
/** @import { Use, Wanted } from "./leases.js" */

/** The time between two checks of a run that somebody else holds. */
const pollMs = 100;

/**
 * Returns the held run, as `keep` has returned it. It throws `lease_held` if the run is not free within `waitMs`.
 * @param {Host} host
 * @param {Wanted & { runId: string }} wanted
 * @param {Use} use what the caller will do with the run
 * @param {(heldRun: HeldRun) => HeldRun} keep makes the run the caller's, before anybody else can take it
 */
export async function acquireById(host, wanted, use, keep) {
  const until = Date.now() + (wanted.waitMs ?? 0);
  for (;;) {
    const ofThisClient = findHeldRun(wanted.runId, host.holder);
    if (ofThisClient && isAvailableFor(ofThisClient, use)) return keep(ofThisClient);
    try {
      if (ofThisClient) throw leaseHeldError(ofThisClient); // as the cluster responds if another holder has the run
      return keep(await requestLease(host, wanted));
    } catch (error) {
      if (!hasCode(error, "lease_held")) throw error;
      // The holder can be another client of this process.
      const ofThisProcess = findHeldRun(wanted.runId, error.problem?.holder);
      if (ofThisProcess && isAvailableFor(ofThisProcess, use)) return keep(ofThisProcess);
      const leftMs = until - Date.now();
      if (leftMs <= 0) throw error;
      await waitUntilFree(host.nodes, wanted, leftMs, ofThisProcess, use);
    }
  }
}

/**
 * Reports whether a run that this process holds is available for another use. A run's `use` says what the process does
 * with it: nothing ("idle"), hold it as a lock, as TanStack's lock store does ("claimed"), or write events ("written").
 * @param {HeldRun} heldRun
 * @param {Use} use
 */
function isAvailableFor(heldRun, use) {
  const lockOwnerBeginsToWrite = heldRun.use === "claimed" && use === "written";
  return heldRun.use === "idle" || lockOwnerBeginsToWrite;
}

/** @param {HeldRun} heldRun */
const leaseHeldError = ({ runId, holder }) =>
  new RunlogError("lease_held", `this process already records run ${runId}`, {
    problem: { code: "lease_held", status: 409, holder },
  });

/**
 * Waits until a run may be free, but at most `ms`.
 * @param {Nodes} nodes
 * @param {Wanted & { runId: string }} wanted
 * @param {number} ms
 * @param {HeldRun | undefined} ofThisProcess the run, if this process holds it. The cluster is then not polled
 * @param {Use} use
 */
async function waitUntilFree(nodes, { runId, signal }, ms, ofThisProcess, use) {
  const end = Date.now() + ms;
  while (Date.now() < end) {
    await pause(Math.min(pollMs, end - Date.now()), signal);
    signal?.throwIfAborted();
    if (ofThisProcess) {
      // A run is an orphan if a serverless platform has ended the request that worked on it. It is `over` if this
      // process has ended it or given it up.
      if (dropIfOrphan(ofThisProcess) || ofThisProcess.over || isAvailableFor(ofThisProcess, use)) return;
    } else {
      const run = await nodes.json(runPath(runId), { signal });
      if (run.ended || run.lease?.state !== "held") return;
    }
  }
}
