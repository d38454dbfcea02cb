// Renews the leases of a client's runs in the background, all with one request, four times in each lease time.
import { AppendBatcher } from "../cluster/append-batching.js";
import { RunlogError } from "../errors.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { warnOnce } from "../warnings.js";
import { CancelWatch } from "./cancel-watch.js";
import { cancelledError } from "./held-run-errors.js";
import { TestClockWatch } from "./test-clock-watch.js";
/** @import { HeldRun, Nodes, Timer } from "../types.js" */

/**
 * Reports whether work on a run goes on, so that its lease must be renewed. After the work was stopped, that is still
 * so while the host waits for step functions that have not returned (`awaitsFunctions`).
 * @param {HeldRun} heldRun
 */
export const needsLease = (heldRun) => !heldRun.signal.aborted || heldRun.awaitsFunctions;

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
export class LeaseRenewer {
  #nodes;
  #keeper;
  #cancels;
  #testClock;
  /** @type {Timer | undefined} */
  #timer;
  /** When the timer of the next renewal fires. */
  #due = 0;

  /**
   * @param {Nodes} nodes
   * @param {{ holder: string, heldRuns(): HeldRun[], drop(heldRun: HeldRun): void }} keeper the client that holds the
   *   leases. `heldRuns` returns the runs to renew, and `drop` forgets one
   */
  constructor(nodes, keeper) {
    this.#nodes = nodes;
    this.#keeper = keeper;
    this.#cancels = new CancelWatch(nodes, keeper.holder);
    this.#testClock = new TestClockWatch(nodes);
    this.appends = new AppendBatcher(nodes);
  }

  /**
   * Begins to watch a run for cancels, and makes sure that its lease is renewed in time.
   * @param {HeldRun} heldRun
   */
  watch(heldRun) {
    // `use` is "written" if this process writes to the run. Otherwise it holds the run only as a lock, or is idle.
    if (heldRun.use === "written") this.#cancels.watch(heldRun);
    if (heldRun.clock?.canSkip) this.#testClock.watch(heldRun); // an older copy of this package sets no `clock`
    // This run's lease may be shorter than those for which the timer was set.
    if (!this.#timer || this.#due > Date.now() + heldRun.leaseMs / 4) this.#scheduleRenewal();
  }

  /** @param {HeldRun} heldRun */
  forget(heldRun) {
    this.#cancels.forget(heldRun);
    this.#testClock.forget(heldRun);
  }

  /**
   * Reports whether this renewer has stopped for good. A serverless platform can end all timers when the invocation
   * that set them is over. The only sign is that the timer no longer fires. A renewal is retried for one lease time,
   * and its last attempt can take a further quarter. So 1.5 lease times after `#due`, a live renewer has a new timer.
   * @param {HeldRun} heldRun
   */
  hasEnded(heldRun) {
    return isBoundToRequests() && Date.now() > this.#due + 1.5 * heldRun.leaseMs;
  }

  /** Makes sure that the next renewal comes after a quarter of the shortest lease. */
  #scheduleRenewal() {
    const ms = Math.min(...this.#keeper.heldRuns().map((heldRun) => heldRun.leaseMs)) / 4;
    const due = Date.now() + ms;
    // `ms` is Infinity if there is no run to renew. A timer that fires early enough stays.
    if (ms === Infinity || (this.#timer && this.#due <= due)) return;
    clearTimeout(this.#timer);
    this.#due = due;
    this.#timer = this.#setWatchedTimer(ms, async () => {
      // This timer only warns, because the event loop can also block during the request.
      const delayWatch = this.#setWatchedTimer(ms, () => {});
      await this.#renew(ms);
      clearTimeout(delayWatch);
      this.#timer = undefined;
      this.#scheduleRenewal();
    });
  }

  /**
   * Sets a timer. It warns if the timer is late by more than half a lease.
   * @param {number} ms a quarter of the lease
   * @param {() => unknown} callback
   */
  #setWatchedTimer(ms, callback) {
    const due = performance.now() + ms;
    const timer = setTimeout(() => {
      const lateMs = Math.round(performance.now() - due);
      if (lateMs > 2 * ms && this.#keeper.heldRuns().length > 0) warnOfDelay(lateMs, 4 * ms);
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
    const heldRuns = this.#keeper.heldRuns().filter(needsLease);
    if (heldRuns.length === 0) return;
    const sentAt = performance.now();
    try {
      const { runs } = await this.#nodes.json("/v1/leases", {
        method: "PUT",
        patienceMs: 4 * ms,
        attemptMs: Math.max(500, ms),
        json: { holder: this.#keeper.holder, runs: heldRuns.map(({ runId, epoch }) => ({ runId, epoch })) },
      });
      // The response lists the runs in the order of the request.
      for (const [i, result] of runs.entries()) this.#applyResult(heldRuns[i], result, sentAt);
    } catch {} // the next renewal follows
  }

  /**
   * Acts on what the cluster says about the renewal of one run.
   * @param {import("./held-run.js").HeldRun} heldRun
   * @param {{ runId: string, ok: boolean, code: any, cancelRequested?: boolean }} result
   * @param {number} sentAt the time of the request
   */
  #applyResult(heldRun, { runId, ok, code, cancelRequested }, sentAt) {
    // `confirm` records that the lease was valid at that time. Steps then need not wait for their start records.
    if (ok) heldRun.confirm?.(sentAt); // an older copy of this package lacks `confirm`
    if (cancelRequested) heldRun.stop(cancelledError(runId));
    // An append in progress (`writes`) may have ended the run. Its response will tell.
    if (code === "run_ended" && heldRun.writes) return;
    if (!ok) heldRun.stop(new RunlogError(code, `this process no longer has run ${runId}: ${code}`));
    // Nothing works on an idle run, so no other code would forget it after its stop.
    if (heldRun.signal.aborted && heldRun.use === "idle") this.#keeper.drop(heldRun);
  }
}
