// A host learns of a cancel from the responses to its appends and renewals. An agent that writes nothing would get it
// late. So the host also keeps one long poll open for the cancels of all its runs.
import { cancelled, isRepeated } from "./held-run.js";
/** @import { Hold, Nodes, Timer } from "../types.js" */

/** The poll begins when a run has lasted this long. So a shorter run costs no request. */
const delayMs = 50;
/** How long one poll waits for a cancel. */
const waitMs = 5000;
/** How long a cancel is stored for a run whose lease may still be on its way. */
const knownMs = 20_000;
/**
 * The pause after a node has rejected the poll, as an old node does. Meanwhile, only renewals and appends report
 * cancels.
 */
const afterRejectionMs = 60_000;

/** Polls for cancels while a client works on runs, and stops the cancelled runs. */
export class Cancels {
  #nodes;
  #holder;
  /**
   * The runs, each with the time since which it is watched. The oldest is first.
   * @type {Map<Hold, number>}
   */
  #holds = new Map();
  /**
   * The cancelled runs that the cluster has reported. A poll lists them, or the cluster would report them again at
   * once.
   * @type {Map<string, { epoch: number, until: number }>}
   */
  #known = new Map();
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

  /** @param {Hold} hold */
  watch(hold) {
    if (this.#holds.has(hold)) return;
    this.#holds.set(hold, performance.now());
    // The cancel can be faster than the response that gives the run to this process.
    this.#stopIfCancelled(hold);
    this.#plan(delayMs);
  }

  /**
   * Stops watching a run. The poll ends with the last run, so that the process can exit.
   * @param {Hold} hold
   */
  forget(hold) {
    if (!this.#holds.delete(hold)) return;
    this.#known.delete(hold.runId);
    if (this.#holds.size === 0) this.#request?.abort();
  }

  /** @param {Hold} hold */
  #stopIfCancelled(hold) {
    if (this.#known.get(hold.runId)?.epoch === hold.epoch) hold.stop(cancelled(hold.runId));
  }

  /**
   * Schedules the next poll, unless one is scheduled or in progress.
   * @param {number} ms
   */
  #plan(ms) {
    if (this.#timer || this.#request || this.#holds.size === 0) return;
    this.#timer = setTimeout(async () => {
      this.#timer = undefined;
      const [oldestSince = 0] = this.#holds.values();
      const leftMs = oldestSince + delayMs - performance.now();
      if (this.#holds.size === 0 || leftMs > 1) return this.#plan(leftMs);
      this.#request = new AbortController();
      const pauseMs = await this.#ask(this.#request.signal);
      this.#request = undefined;
      this.#plan(pauseMs);
    }, ms);
    /** @type {any} */ (this.#timer).unref?.();
  }

  /**
   * Waits for cancels, and stops their runs. It returns the time until the next request.
   * @param {AbortSignal} signal
   */
  async #ask(signal) {
    for (const [runId, { until }] of this.#known) if (until < performance.now()) this.#known.delete(runId);
    try {
      const { runs } = await this.#nodes.json("/v1/cancels", {
        method: "POST",
        json: { holder: this.#holder, known: [...this.#known.keys()], waitMs },
        signal,
        patienceMs: Infinity,
        heldMs: waitMs,
        polls: true,
        repeat: isRepeated,
      });
      for (const { runId, epoch } of runs) this.#known.set(runId, { epoch, until: performance.now() + knownMs });
      for (const hold of this.#holds.keys()) this.#stopIfCancelled(hold);
      return runs.length > 0 ? 0 : delayMs;
    } catch {
      return signal.aborted ? delayMs : afterRejectionMs;
    }
  }
}
