// A host learns of a cancel from the responses to its appends and renewals. An agent that writes nothing would get it
// late. So the host also keeps one long poll open for the cancels of all its runs.
import { cancelledError } from "./held-run-errors.js";
/** @import { HeldRun, Nodes, Timer } from "../types.js" */

/** The poll begins when a run has lasted this long. So a shorter run costs no request. */
const delayMs = 50;
/** How long one poll waits for a cancel. */
const waitMs = 5000;
/**
 * How long a reported cancel is remembered. The report can arrive before the response that gives the run to this
 * process.
 */
const reportedTtlMs = 20_000;
/** The pause after the poll was rejected. Meanwhile, only renewals and appends report cancels. */
const afterRejectionMs = 60_000;

/** Polls for cancels while a client works on runs, and stops the cancelled runs. */
export class CancelWatch {
  #nodes;
  #holder;
  /**
   * The runs, each with the time since which it is watched. The oldest is first.
   * @type {Map<HeldRun, number>}
   */
  #heldRuns = new Map();
  /**
   * The cancelled runs that the cluster has reported. Each poll sends their ids as `known`, so that the cluster does
   * not report them again at once.
   * @type {Map<string, { epoch: number, until: number }>}
   */
  #reported = new Map();
  /** @type {Timer | undefined} */
  #timer;
  /** @type {AbortController | undefined} */
  #request;

  /**
   * @param {Nodes} nodes
   * @param {string} holder
   */
  constructor(nodes, holder) {
    this.#nodes = nodes;
    this.#holder = holder;
  }

  /** @param {HeldRun} heldRun */
  watch(heldRun) {
    if (this.#heldRuns.has(heldRun)) return;
    this.#heldRuns.set(heldRun, performance.now());
    // The cancel can be faster than the response that gives the run to this process.
    this.#stopIfCancelled(heldRun);
    this.#schedulePoll(delayMs);
  }

  /**
   * Stops watching a run. The poll ends with the last run, so that the process can exit.
   * @param {HeldRun} heldRun
   */
  forget(heldRun) {
    if (!this.#heldRuns.delete(heldRun)) return;
    this.#reported.delete(heldRun.runId);
    if (this.#heldRuns.size === 0) this.#request?.abort();
  }

  /** @param {HeldRun} heldRun */
  #stopIfCancelled(heldRun) {
    if (this.#reported.get(heldRun.runId)?.epoch === heldRun.epoch) heldRun.stop(cancelledError(heldRun.runId));
  }

  /**
   * Schedules the next poll, unless one is scheduled or in progress.
   * @param {number} ms
   */
  #schedulePoll(ms) {
    if (this.#timer || this.#request || this.#heldRuns.size === 0) return;
    this.#timer = setTimeout(async () => {
      this.#timer = undefined;
      // The run for which this timer was set may have ended. Then wait until the oldest of the others has lasted
      // `delayMs`, unless at most 1 ms is left.
      const [oldestSince = 0] = this.#heldRuns.values();
      const leftMs = oldestSince + delayMs - performance.now();
      if (this.#heldRuns.size === 0 || leftMs > 1) return this.#schedulePoll(leftMs);
      this.#request = new AbortController();
      const pauseMs = await this.#poll(this.#request.signal);
      this.#request = undefined;
      this.#schedulePoll(pauseMs);
    }, ms);
    /** @type {any} */ (this.#timer).unref?.();
  }

  /**
   * Waits for cancels, and stops their runs. It returns the time until the next request.
   * @param {AbortSignal} signal
   */
  async #poll(signal) {
    for (const [runId, { until }] of this.#reported) if (until < performance.now()) this.#reported.delete(runId);
    try {
      const { runs } = await this.#nodes.json("/v1/cancels", {
        method: "POST",
        json: { holder: this.#holder, known: [...this.#reported.keys()], waitMs },
        signal,
        patienceMs: Infinity,
        // These two options mark a long poll, so that the node's silence is no timeout.
        heldMs: waitMs,
        polls: true,
      });
      for (const { runId, epoch } of runs)
        this.#reported.set(runId, { epoch, until: performance.now() + reportedTtlMs });
      for (const heldRun of this.#heldRuns.keys()) this.#stopIfCancelled(heldRun);
      return runs.length > 0 ? 0 : delayMs;
    } catch {
      return signal.aborted ? delayMs : afterRejectionMs;
    }
  }
}
