import { RunlogError, hasCode } from "./error.js";
import { pause } from "./pause.js";

/** The level of a cluster that has queues and claims. */
const claimsLevel = 8;
/** A new cluster, or one whose last node was just upgraded, needs a moment to raise its level. */
const graceMs = 3000;

/** Level finds out what all nodes of the cluster understand. An older node ignores the members of a request that it does not know. */
export class Level {
  #nodes;
  #reached = 0;

  /** @param {import("./nodes.js").Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * hasClaims reports whether the cluster has queues and claims. A level never goes down, so only a "no" is asked again.
   * @param {AbortSignal} [signal]
   * @param {number} [patienceMs] for a cluster that does not answer
   */
  async hasClaims(signal, patienceMs) {
    if (this.#reached >= claimsLevel) return true;
    try {
      const { level = 0 } = await this.#nodes.json("/v1/access", { signal, patienceMs });
      this.#reached = Math.max(this.#reached, level);
    } catch (error) {
      if (!hasCode(error, "not_found")) throw error; // a node from before access control
    }
    return this.#reached >= claimsLevel;
  }

  /**
   * needClaims rejects with `upgrade_pending` if the cluster has no queues and claims.
   * @param {string} what needs them
   * @param {AbortSignal} [signal]
   * @param {number} [patienceMs]
   */
  async needClaims(what, signal, patienceMs) {
    for (const end = Date.now() + graceMs; !(await this.hasClaims(signal, patienceMs)); await pause(200, signal)) {
      if (Date.now() >= end) throw new RunlogError("upgrade_pending", `${what} needs a cluster with level ${claimsLevel}. Upgrade all nodes of runlog`);
      this.#nodes.next();
    }
  }
}
