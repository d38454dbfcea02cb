// Implements the `locks` of TanStack AI's persistence: mutual exclusion across all processes of a cluster. Most locks
// are named locks of the cluster, with a lease that this file renews. The lock with which TanStack claims a run is
// special: it is the lease of that run, so nobody can claim a run while its host is alive.
import { RunlogError, fallback, hasCode } from "../errors.js";
import { dropHeldRun } from "../lease/held-run-registry.js";
/** @import { Client, Timer } from "../types.js" */

/** TanStack claims a run with a lock of this name before it writes the run. */
const claimPrefix = "run-driver:";

/**
 * Returns the store.
 * @param {Client} log
 * @param {string} prefix goes before a key, to form the name of its lock in the cluster
 * @returns {import("../../tanstack.js").RunlogPersistence["locks"]}
 */
export function lockStore(log, prefix) {
  return {
    async withLock(key, work) {
      const heldRun = key.startsWith(claimPrefix) ? await claim(log, key.slice(claimPrefix.length)) : null;
      // The key is an ordinary one, or its run does not exist or has ended. Then a named lock is used.
      if (!heldRun) return new Lock(log, prefix + key).during(work);
      try {
        return await work(heldRun.signal);
      } finally {
        if (!heldRun.over && heldRun.use === "claimed") {
          // The work has not begun to write the run, so nothing else would release the lease.
          await heldRun.release().catch(() => {});
          dropHeldRun(heldRun);
        }
      }
    },
  };
}

/**
 * Waits until this process has the lease of a run. It returns null if the run does not exist or has ended.
 * @param {Client} log
 * @param {string} runId
 */
async function claim(log, runId) {
  for (;;) {
    const run = await log.run(runId);
    if (!run || run.ended) return null;
    const wanted = log._tenant.sent({ runId, threadId: run.threadId, waitMs: 60_000 });
    // If another host still has the lease after the wait, or the run has ended meanwhile, the loop checks again.
    const heldRun = await log._leases.acquire(wanted, "claimed").catch(fallback(null, "lease_held", "run_ended"));
    if (heldRun) return heldRun;
  }
}

const leaseMs = 15_000;

/** A named lock of the cluster. Unlike a run, it is free as soon as its lease expires. */
class Lock {
  #nodes;
  #path;
  #holder;
  #lost = new AbortController();
  /** @type {Timer | undefined} */
  #timer;
  /** The fencing token of the lock. It is 0 while this object does not have the lock. */
  #epoch = 0;
  /** The time until which the lease is certain to last. */
  #leaseValidUntil = 0;

  /**
   * @param {Client} log
   * @param {string} key
   */
  constructor(log, key) {
    this.#nodes = log._nodes;
    this.#path = `/v1/locks/${encodeURIComponent(key)}`;
    this.#holder = `${log.holder}:${crypto.randomUUID()}`; // calls of one process exclude each other, too
  }

  /**
   * Acquires the lock, runs `work`, and releases the lock. The signal aborts when another process may have the lock.
   * @template T
   * @param {(signal: AbortSignal) => Promise<T>} work
   */
  async during(work) {
    await this.#acquire();
    try {
      return await work(this.#lost.signal);
    } finally {
      await this.#release();
    }
  }

  async #acquire() {
    while (this.#epoch === 0) {
      const sentAt = Date.now();
      try {
        const { epoch } = await this.#nodes.json(this.#path, {
          method: "POST",
          headers: { "Idempotency-Key": crypto.randomUUID() },
          attemptMs: 25_000, // longer than `waitMs`, for which the node may hold the request
          patienceMs: Infinity,
          json: { holder: this.#holder, leaseMs, waitMs: 10_000 },
        });
        this.#epoch = epoch;
        this.#leaseValidUntil = sentAt + leaseMs; // the lease has begun after `sentAt`
        await this.#confirm();
      } catch (error) {
        this.#epoch = 0;
        if (!hasCode(error, "lease_held", "fenced")) throw error;
      }
    }
    this.#scheduleRenewal();
  }

  /**
   * After a slow request, the lease can be nearly or wholly over. This renews it until half of it is certain to remain.
   * It rejects with `fenced` if the lease has expired.
   */
  async #confirm() {
    while (this.#leaseValidUntil - Date.now() < leaseMs / 2) await this.#extend(Infinity, leaseMs / 3);
  }

  /** Renews when a quarter of the lease has passed, which leaves time for retries. */
  #scheduleRenewal() {
    const dueAt = this.#leaseValidUntil - 0.75 * leaseMs;
    this.#timer = setTimeout(() => this.#renew(), Math.max(0, dueAt - Date.now()));
    /** @type {any} */ (this.#timer).unref?.();
  }

  async #renew() {
    const left = this.#leaseValidUntil - Date.now();
    try {
      await this.#extend(left, Math.max(1, left / 3));
      if (this.#epoch !== 0) this.#scheduleRenewal();
    } catch (error) {
      this.#lost.abort(new RunlogError("fenced", "the lock was lost", { cause: error }));
    }
  }

  /**
   * Asks the cluster for a whole lease from now on.
   * @param {number} patienceMs the timeout of all attempts together
   * @param {number} attemptMs the timeout of each one
   */
  async #extend(patienceMs, attemptMs) {
    const sentAt = Date.now();
    const headers = this.#headers;
    await this.#nodes.json(this.#path, { method: "PUT", json: { leaseMs }, headers, patienceMs, attemptMs });
    this.#leaseValidUntil = sentAt + leaseMs;
  }

  async #release() {
    clearTimeout(this.#timer);
    const headers = this.#headers;
    this.#epoch = 0;
    // If this fails, the lock expires by itself.
    await this.#nodes.json(this.#path, { method: "DELETE", headers, patienceMs: 5000 }).catch(() => {});
  }

  get #headers() {
    return { "Run-Epoch": String(this.#epoch) };
  }
}
