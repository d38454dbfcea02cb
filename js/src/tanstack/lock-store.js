// The `locks` of TanStack AI's persistence.
import { RunlogError, fallback, hasCode } from "../errors.js";
import { dropHeldRun } from "../lease/leases.js";
/** @import { Client, Timer } from "../types.js" */

/** TanStack claims a run with a lock of this name before it writes the run. */
const claimPrefix = "run-driver:";

/**
 * Returns locks that only one holder in the cluster has at a time. The lock that claims a run is the run's lease. So
 * nobody can claim a run while its host is alive.
 * @param {Client} log
 * @param {string} prefix
 * @returns {import("../../tanstack.js").RunlogPersistence["locks"]}
 */
export function lockStore(log, prefix) {
  return {
    async withLock(key, work) {
      const heldRun = key.startsWith(claimPrefix) ? await claim(log, key.slice(claimPrefix.length)) : null;
      if (!heldRun) return new Lock(log, prefix + key).during(work);
      try {
        return await work(heldRun.signal);
      } finally {
        if (!heldRun.over && heldRun.use === "claimed") {
          // nobody has written the run
          await heldRun.release().catch(() => {});
          dropHeldRun(heldRun);
        }
      }
    },
  };
}

/**
 * Waits until this process has the run. It returns null if there is no open run.
 * @param {Client} log
 * @param {string} runId
 */
async function claim(log, runId) {
  for (;;) {
    const run = await log.run(runId);
    if (!run || run.ended) return null;
    const wanted = log._tenant.sent({ runId, threadId: run.threadId, waitMs: 60_000 });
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
  /** It is 0 while this object does not have the lock. */
  #epoch = 0;
  /** The time until which the lease is certain to last. */
  #until = 0;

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
   * The signal aborts when another process may have the lock.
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
        const { epoch, expiresInMs = leaseMs } = await this.#nodes.json(this.#path, {
          method: "POST",
          headers: { "Idempotency-Key": crypto.randomUUID() },
          attemptMs: 25_000,
          patienceMs: Infinity,
          json: { holder: this.#holder, leaseMs, waitMs: 10_000 },
        });
        this.#epoch = epoch;
        this.#until = Math.max(sentAt + leaseMs, Date.now() + expiresInMs - leaseMs);
      } catch (error) {
        if (!hasCode(error, "lease_held")) throw error;
      }
    }
    this.#scheduleRenewal();
  }

  /** Schedules the next renewal. */
  #scheduleRenewal() {
    this.#timer = setTimeout(() => this.#renew(), leaseMs / 4);
    /** @type {any} */ (this.#timer).unref?.();
  }

  async #renew() {
    const sentAt = Date.now();
    const left = this.#until - sentAt;
    try {
      await this.#nodes.json(this.#path, {
        method: "PUT",
        json: { leaseMs },
        headers: this.#headers,
        patienceMs: left,
        attemptMs: Math.max(1, left / 3),
      });
      this.#until = sentAt + leaseMs;
      if (this.#epoch !== 0) this.#scheduleRenewal();
    } catch (error) {
      this.#lost.abort(new RunlogError("fenced", "the lock was lost", { cause: error }));
    }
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
