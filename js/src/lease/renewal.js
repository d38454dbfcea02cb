// Renews the leases of a client's runs in the background, all with one request. With leases of 8 s, a renewal follows
// 2 s after the previous one, and is retried for 8 s. Its response can stop a run: it was cancelled, or its lease is
// lost.
import { AppendBatcher } from "../cluster/append-batching.js";
import { RunlogError } from "../errors.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { warnOnce } from "../warnings.js";
import { CancelWatch } from "./cancel-watch.js";
import { cancelledError } from "./held-run-errors.js";
import { TestClockWatch } from "./test-clock-watch.js";
/** @import { HeldRun, Nodes, Timer } from "../types.js" */

const renewalsPerLease = 4;

/**
 * Reports whether work on a run goes on, so that its lease must be renewed. After the work was stopped, that is still
 * so while the host waits for step functions that have not returned.
 * @param {HeldRun} heldRun
 */
export const needsLease = (heldRun) => !heldRun.signal.aborted || heldRun.awaitsFunctions;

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
  #renewalDueAt = 0;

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
    const writesEvents = heldRun.use === "written"; // a process can also hold a run only as a lock
    if (writesEvents) this.#cancels.watch(heldRun);
    if (heldRun.clock.canSkip) this.#testClock.watch(heldRun);
    // This run's lease may be shorter than those for which the timer was set.
    if (!this.#timer || this.#renewalDueAt > Date.now() + heldRun.leaseMs / renewalsPerLease) this.#scheduleRenewal();
  }

  /** @param {HeldRun} heldRun */
  forget(heldRun) {
    this.#cancels.forget(heldRun);
    this.#testClock.forget(heldRun);
  }

  /**
   * Reports whether a serverless platform has ended this renewer's timers, together with the invocation that set them.
   * The only sign is an overdue timer. A live renewer sets a new one within 1.25 lease times: one for the retries of a
   * renewal, and a quarter for its last attempt.
   * @param {HeldRun} heldRun
   */
  hasEnded(heldRun) {
    return isBoundToRequests() && Date.now() > this.#renewalDueAt + 1.5 * heldRun.leaseMs;
  }

  /** Makes sure that the next renewal comes in time for the shortest lease. */
  #scheduleRenewal() {
    const leaseTimes = this.#keeper.heldRuns().map((heldRun) => heldRun.leaseMs);
    const intervalMs = Math.min(...leaseTimes) / renewalsPerLease;
    const dueAt = Date.now() + intervalMs;
    if (intervalMs === Infinity) return; // there is no run to renew
    if (this.#timer && this.#renewalDueAt <= dueAt) return;
    clearTimeout(this.#timer);
    this.#renewalDueAt = dueAt;
    this.#timer = this.#setTimerAndWarnIfLate(intervalMs, async () => {
      // This timer only warns, because the event loop can also block during the request.
      const warningTimer = this.#setTimerAndWarnIfLate(intervalMs, () => {});
      await this.#renew(intervalMs);
      clearTimeout(warningTimer);
      this.#timer = undefined;
      this.#scheduleRenewal();
    });
  }

  /**
   * @param {number} intervalMs
   * @param {() => unknown} callback
   */
  #setTimerAndWarnIfLate(intervalMs, callback) {
    const leaseMs = renewalsPerLease * intervalMs;
    const dueAt = performance.now() + intervalMs;
    const timer = setTimeout(() => {
      const lateMs = Math.round(performance.now() - dueAt);
      if (lateMs > leaseMs / 2 && this.#keeper.heldRuns().length > 0) warnOfDelay(lateMs, leaseMs);
      callback();
    }, intervalMs);
    /** @type {any} */ (timer).unref?.(); // a process with nothing else to do may exit
    return timer;
  }

  /**
   * Renews all runs with one request. It never concludes from the time that a lease is lost, because a run belongs to
   * this process until another one takes it.
   * @param {number} intervalMs
   */
  async #renew(intervalMs) {
    const heldRuns = this.#keeper.heldRuns().filter(needsLease);
    if (heldRuns.length === 0) return;
    const sentAt = performance.now();
    try {
      const { runs } = await this.#nodes.json("/v1/leases", {
        method: "PUT",
        patienceMs: renewalsPerLease * intervalMs,
        attemptMs: Math.max(500, intervalMs),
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
    // `confirm` notes when the lease was last known to be valid.
    if (ok) heldRun.confirm(sentAt);
    if (cancelRequested) heldRun.stop(cancelledError(runId));
    // An append in progress may have ended the run. Its response will tell.
    if (code === "run_ended" && heldRun.writes) return;
    if (!ok) heldRun.stop(new RunlogError(code, `this process no longer has run ${runId}: ${code}`));
    // An idle run is held, but is neither written nor used as a lock. So no other code would forget it after its stop.
    if (heldRun.signal.aborted && heldRun.use === "idle") this.#keeper.drop(heldRun);
  }
}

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
