// Keeps track of all runs that this process holds. A process may contain several clients, and a bundler can even create
// several copies of this package. They must know of each other, or one of them waits forever for a run that another one
// holds.
import { sharedByCopies } from "../platform/process-state.js";
/** @import { HeldRun } from "./held-run.js" */

/**
 * All runs that this process holds.
 * @type {Set<HeldRun>}
 */
export const processHeldRuns = sharedByCopies("held", new Set());

/**
 * Returns the run with this id that this process holds.
 * @param {string} runId
 * @param {string} [holder] the name under which a client takes leases. If it is given, only that client's runs count
 */
export function findHeldRun(runId, holder) {
  for (const heldRun of processHeldRuns) {
    if (heldRun.runId !== runId || heldRun.over) continue;
    if (holder !== undefined && heldRun.holder !== holder) continue;
    if (!dropIfOrphan(heldRun)) return heldRun;
  }
  return undefined;
}

/**
 * Forgets a run that is over.
 * @param {HeldRun} heldRun
 */
export function dropHeldRun(heldRun) {
  heldRun.over = true;
  processHeldRuns.delete(heldRun);
  heldRun.keeper?.dropped(heldRun);
}

/**
 * Forgets a run if it is an orphan: a serverless platform has ended the incoming request that worked on it. This
 * process can then take the run over. It reports whether the run was an orphan.
 * @param {HeldRun} heldRun
 */
export function dropIfOrphan(heldRun) {
  if (!heldRun.keeper?.isOrphan(heldRun)) return false;
  heldRun.over = true;
  return processHeldRuns.delete(heldRun); // its timers and requests are gone
}
