import { cancelled, isRepeated } from "./held-run.js";
/** @import { Hold, Nodes, Timer } from "../types.js" */

/** A run that ends within this time costs no request. */
const delayMs = 50;
const waitMs = 5000;
/** How long a cancel is remembered for a run whose lease may still be on its way. */
const knownMs = 20_000;
/**
 * For how long renewals and appends are the only source of cancels after a node has rejected the request. An old node
 * does.
 */
const afterRejectionMs = 60_000;

/** Keeps one request open while a client works on runs, so that a cancel also reaches an agent that writes nothing. */
export class Cancels {
  #nodes;
  #holder;
  /**
   * The runs, each with the time since which it is watched. The oldest is first.
   * @type {Map<Hold, number>}
   */
  #holds = new Map();
  /**
   * The runs that the cluster has named. It would name them again at once.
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
    // The cancel can be faster than the answer that gives the run to this process.
    if (this.#known.get(hold.runId)?.epoch === hold.epoch) hold.stop(cancelled(hold.runId));
    this.#plan(delayMs);
  }

  /**
   * Ends the request with the last run, so that the process can exit.
   * @param {Hold} hold
   */
  forget(hold) {
    if (!this.#holds.delete(hold)) return;
    this.#known.delete(hold.runId);
    if (this.#holds.size === 0) this.#request?.abort();
  }

  /** @param {number} ms */
  #plan(ms) {
    if (this.#timer || this.#request || this.#holds.size === 0) return;
    this.#timer = setTimeout(async () => {
      this.#timer = undefined;
      const [oldest = 0] = this.#holds.values();
      const leftMs = oldest + delayMs - performance.now();
      if (this.#holds.size === 0 || leftMs > 1) return this.#plan(leftMs);
      const pauseMs = await this.#ask((this.#request = new AbortController()).signal);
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
      for (const hold of this.#holds.keys())
        if (this.#known.get(hold.runId)?.epoch === hold.epoch) hold.stop(cancelled(hold.runId));
      return runs.length > 0 ? 0 : delayMs;
    } catch {
      return signal.aborted ? delayMs : afterRejectionMs;
    }
  }
}
