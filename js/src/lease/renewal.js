// Renews the leases of a client's runs in the background, all with one request, four times in each lease time.
import { Appends } from "../cluster/append-batching.js";
import { RunlogError } from "../errors.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { warnOnce } from "../warnings.js";
import { Cancels } from "./cancel-watch.js";
import { cancelled } from "./held-run.js";
import { Skips } from "./test-clock.js";
/** @import { Hold, Nodes, Timer } from "../types.js" */

/**
 * Reports whether work on a run goes on, so that its lease must be renewed.
 * @param {Hold} hold
 */
export const needsLease = (hold) => !hold.signal.aborted || hold.awaitsFunctions;

/**
 * @param {number} lateMs
 * @param {number} leaseMs
 */
function warnOfDelay(lateMs, leaseMs) {
  warnOnce(
    `a blocked event loop or a paused process has delayed a renewal by ${lateMs} ms. After ${leaseMs} ms without one, another host can take the runs over, ` +
      "and repeats their open steps. Use asynchronous calls, move the work to a worker thread or a child process, or raise leaseMs",
    "a late renewal",
  );
}

/**
 * Renews the leases of some runs. It also owns what else these runs share: the batcher of their appends, and the polls
 * for cancels and for the test clock.
 */
export class Upkeep {
  #nodes;
  #keeper;
  #cancels;
  #skips;
  /** @type {Timer | undefined} */
  #timer;
  /** When the timer of the next renewal fires. */
  #due = 0;

  /**
   * @param {Nodes} nodes
   * @param {{ holder: string, holds(): Hold[], drop(hold: Hold): void }} keeper the client. `heldRuns` returns the runs
   *   to renew
   */
  constructor(nodes, keeper) {
    this.#nodes = nodes;
    this.#keeper = keeper;
    this.#cancels = new Cancels(nodes, keeper.holder);
    this.#skips = new Skips(nodes);
    this.appends = new Appends(nodes);
  }

  /** @param {Hold} hold */
  watch(hold) {
    if (hold.use === "written") this.#cancels.watch(hold);
    if (hold.clock?.canSkip) this.#skips.watch(hold); // it can be from an older copy of this package
    if (!this.#timer || this.#due > Date.now() + hold.leaseMs / 4) this.#plan();
  }

  /** @param {Hold} hold */
  forget(hold) {
    this.#cancels.forget(hold);
    this.#skips.forget(hold);
  }

  /**
   * Reports whether a serverless platform has ended the incoming request in which a run was renewed. The only sign is
   * that the timer no longer fires. A renewal takes at most 1.25 times the lease time.
   * @param {Hold} hold
   */
  hasEnded(hold) {
    return isBoundToRequests() && Date.now() > this.#due + 1.5 * hold.leaseMs;
  }

  /** Makes sure that the next renewal comes after a quarter of the shortest lease. */
  #plan() {
    const ms = Math.min(...this.#keeper.holds().map((hold) => hold.leaseMs)) / 4;
    const due = Date.now() + ms;
    if (ms === Infinity || (this.#timer && this.#due <= due)) return;
    clearTimeout(this.#timer);
    this.#due = due;
    this.#timer = this.#after(ms, async () => {
      // This timer only warns, because the event loop can also block during the request.
      const watch = this.#after(ms, () => {});
      await this.#renew(ms);
      clearTimeout(watch);
      this.#timer = undefined;
      this.#plan();
    });
  }

  /**
   * Sets a timer. It warns if the timer is late by more than half a lease.
   * @param {number} ms a quarter of the lease
   * @param {() => unknown} callback
   */
  #after(ms, callback) {
    const due = performance.now() + ms;
    const timer = setTimeout(() => {
      const lateMs = Math.round(performance.now() - due);
      if (lateMs > 2 * ms && this.#keeper.holds().length > 0) warnOfDelay(lateMs, 4 * ms);
      callback();
    }, ms);
    /** @type {any} */ (timer).unref?.(); // a process with nothing else to do may exit
    return timer;
  }

  /**
   * Renews all runs with one request. It never concludes from the time that a lease is lost, because a run belongs to
   * this process until another one takes it.
   * @param {number} ms a quarter of the lease
   */
  async #renew(ms) {
    const holds = this.#keeper.holds().filter(needsLease);
    if (holds.length === 0) return;
    const sentAt = performance.now();
    try {
      const { runs } = await this.#nodes.json("/v1/leases", {
        method: "PUT",
        patienceMs: 4 * ms,
        attemptMs: Math.max(500, ms),
        json: { holder: this.#keeper.holder, runs: holds.map(({ runId, epoch }) => ({ runId, epoch })) },
      });
      for (const [i, run] of runs.entries()) {
        const hold = holds[i];
        if (run.ok) hold.confirm?.(sentAt); // it can be from an older copy of this package
        if (run.cancelRequested) hold.stop(cancelled(run.runId));
        // An append in progress may have ended the run. Its response will tell.
        if (run.code === "run_ended" && hold.writes) continue;
        if (!run.ok) hold.stop(new RunlogError(run.code, `this process no longer has run ${run.runId}: ${run.code}`));
        if (hold.signal.aborted && hold.use === "idle") this.#keeper.drop(hold);
      }
    } catch {} // the next renewal follows
  }
}
