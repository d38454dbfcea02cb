// Keeps track of all runs that this process holds. A process may contain several clients, and a bundler can even create
// several copies of this package. They must know of each other, or one of them waits forever for a run that another one
// holds.
/** @import { HeldRun } from "./held-run.js" */
/** @import { Leases } from "./leases.js" */

const processWide = /** @type {any} */ (globalThis);

/**
 * All runs that this process holds.
 * @type {Set<HeldRun>}
 */
export const processHeldRuns = (processWide[Symbol.for("@runlog/client/1/held")] ??= new Set());

/**
 * Returns the run with this id that this process holds.
 * @param {string} runId
 * @param {string} [holder]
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
  keeperOf(heldRun)?.dropped?.(heldRun);
}

/**
 * Forgets a run on which nothing works any more, so that this process can take it over. It reports whether it did.
 * @param {HeldRun} heldRun
 */
export function dropIfOrphan(heldRun) {
  if (!keeperOf(heldRun)?.isOrphan?.(heldRun)) return false;
  heldRun.over = true;
  return processHeldRuns.delete(heldRun); // its timers and requests are gone
}

/**
 * Returns the leases of the client that renews a run. They can be from an older copy of this package, and lack methods.
 * @param {HeldRun} heldRun
 */
export const keeperOf = (heldRun) => /** @type {Partial<Leases> | undefined} */ (heldRun.keeper);
