// A level is a version of the rules that all nodes of a cluster use. This module names the levels that features need,
// and checks whether the cluster has reached them.
//
// The names are those of the server (event/cluster_members.go). A level brings many changes, and is named after one of
// them. The comments here say what this package needs from it.
import { RunlogError, fallback } from "../errors.js";
import { pause } from "../platform/timers.js";

/** The level of a cluster that has queues and claims. */
export const claimsLevel = 8;
/** The level of a cluster that has retries, restricted interrupts, and filters for metadata. */
export const retriesLevel = 9;
/** The level of a cluster that has timeouts, deferred children, forced retries, and filters for interrupts. */
export const endingsLevel = 10;
/** The level of a cluster that has `keepWaiting`, priorities, the settings of agents, and schedules. */
export const jobsLevel = 11;
/** The level of a cluster whose changes include deletions and patches, and that has the filter `threadPrefix`. */
export const changesLevel = 12;
/** The level of a cluster that has interrupts with `expects`, and the options of a deletion. */
export const lifetimesLevel = 13;
/** The level of a cluster that lists threads without children. */
export const idleRunsLevel = 15;
/** The level of a cluster that has the option `retryKept`. */
export const cancelCausesLevel = 16;
/** The level of a cluster whose statistics have intervals, groups and inherited metadata. */
export const outcomesLevel = 18;
/** The level of the nodes that this package was released with. */
export const packageLevel = 19;
/** A new cluster, or one whose last node was just upgraded, needs a moment to raise its level. */
const graceMs = 3000;
const pollMs = 200;

/**
 * Finds out the level of the cluster. Callers check it before they use a newer feature, because an older node ignores
 * the fields of a request that it does not know.
 */
export class Level {
  #nodes;
  /** The highest level that a node has reported. */
  #reached = 0;

  /** @param {import("./nodes.js").Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Reports whether the cluster has a level. A level never goes down, so a level that was reached needs no request.
   * @param {number} wanted
   * @param {AbortSignal} [signal]
   * @param {number} [patienceMs] the max wait for a cluster that does not respond
   */
  async has(wanted, signal, patienceMs) {
    if (this.#reached >= wanted) return true;
    // A node from before access control lacks this route.
    const { level = 0 } = await this.#nodes.json("/v1/access", { signal, patienceMs }).catch(fallback({}, "not_found"));
    this.#reached = Math.max(this.#reached, level);
    return this.#reached >= wanted;
  }

  /**
   * Rejects with `upgrade_pending` if the cluster does not have a level.
   * @param {number} wanted
   * @param {string} what names the feature that needs the level
   * @param {AbortSignal} [signal]
   * @param {number} [patienceMs]
   */
  async need(wanted, what, signal, patienceMs) {
    const deadline = Date.now() + graceMs;
    while (!(await this.has(wanted, signal, patienceMs))) {
      if (Date.now() >= deadline)
        throw new RunlogError(
          "upgrade_pending",
          `${what} needs a cluster with level ${wanted}. Upgrade all nodes of runlog, and run them without --hold-level`,
        );
      // Ask the next node, because this one may not know the new level yet.
      this.#nodes.next();
      await pause(pollMs, signal);
    }
  }
}
