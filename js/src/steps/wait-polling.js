// Only the cluster knows when a user message arrives, or a child run ends. While steps wait for these, the host keeps
// one long poll open for all of them. When a wait begins or ends, it replaces that request.
import { pause } from "../platform/timers.js";
/** @import { Clock, HeldRun } from "../types.js" */
/** @import { Child } from "./child-calls.js" */
/** @import { Wait } from "./wait-scheduler.js" */

/**
 * @typedef {Object} PollResponse
 * @property {boolean} [message] whether the inbox has a message
 * @property {Child[]} [calls] the children that have ended
 */

/** How long one request waits for a message or a child. Proxies often end a request after 30 s. */
const longPollMs = 5000;
/** Waits that begin within this time share one request. If the host releases the run meanwhile, none is sent. */
const gatherMs = 10;

/** Polls the cluster for the messages and children that the steps of a run wait for. */
export class WaitPoller {
  #heldRun;
  #polledWaits;
  #onResponse;
  #isPolling = false;
  /**
   * Aborts the open long poll. It is undefined between two requests.
   * @type {AbortController | undefined}
   */
  #request;

  /**
   * @param {HeldRun} heldRun
   * @param {() => Wait[]} polledWaits returns the open waits for a message or a child
   * @param {(response: PollResponse) => void} onResponse
   */
  constructor(heldRun, polledWaits, onResponse) {
    this.#heldRun = heldRun;
    this.#polledWaits = polledWaits;
    this.#onResponse = onResponse;
  }

  /** Starts or replaces the long poll, after the waits have changed. */
  restart() {
    if (this.#isPolling) this.#request?.abort();
    else this.#pollWhileWaiting().catch((error) => this.#heldRun.stop(error));
  }

  /** Makes a separate request that returns at once. The long poll may hang at a dead node. */
  async pollOnce() {
    const waits = this.#polledWaits();
    if (waits.length > 0) await this.#poll(waits, 0).catch((error) => this.#heldRun.stop(error));
  }

  async #pollWhileWaiting() {
    this.#isPolling = true;
    for (;;) {
      this.#request = undefined;
      await pause(gatherMs);
      const waits = this.#polledWaits();
      if (waits.length === 0) {
        this.#isPolling = false;
        return;
      }
      this.#request = new AbortController();
      const { signal } = this.#request;
      try {
        await this.#poll(waits, longPollMs, signal);
      } catch (error) {
        if (!signal.aborted) throw error;
      }
    }
  }

  /**
   * @param {Wait[]} waits
   * @param {number} waitMs how long the node may keep the request open
   * @param {AbortSignal} [signal]
   */
  async #poll(waits, waitMs, signal) {
    const json = {
      message: waits.some(({ message }) => message),
      calls: waits.map(({ call }) => call).filter(Boolean),
      waitMs,
    };
    // `heldMs` and `polls` tell the client that this is a long poll, so that the node's silence is no timeout.
    const response = await this.#heldRun.request("/wait", { json, signal, heldMs: waitMs, polls: true });
    this.#onResponse(response);
  }
}

/**
 * Reports whether a wait is for a message or a child.
 * @param {Wait} wait
 */
export const needsPolling = ({ message, call }) => message === true || call !== undefined;

/**
 * Returns how the wait for an ended child ends. `at` is the child's end on this host's clock. Waits that end together
 * return in the order of `at`, so 0 puts a child with an unknown time first.
 * @param {Child} child
 * @param {Clock} clock
 */
export const endOf = (child, clock) => ({ at: child.endedAt ? clock.fromLog(child.endedAt) : 0, child });
