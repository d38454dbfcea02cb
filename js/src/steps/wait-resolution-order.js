// Resolves waits that are over in the order in which they really ended. For example, an agent races its inbox against a
// sleep until 12:00, and its run is released. A message comes at 11:59, and a host gets the run at 12:01. That host
// sees first that the sleep is over, but the inbox must win.
import { turn } from "../platform/timers.js";
/** @import { End } from "./wait-scheduler.js" */

export class WaitResolutionOrder {
  #slot;
  #pollOnce;
  /** @type {Array<{ end: End, settle: () => void }>} the waits that are over, and not resolved yet */
  #batch = [];
  /** @type {Set<Promise<unknown>>} the open requests that check whether a wait is over */
  #openChecks = new Set();

  /**
   * @param {import("./concurrency-slot.js").ConcurrencySlot} slot
   * @param {() => Promise<void>} pollOnce ends the open waits whose message or child has come
   */
  constructor(slot, pollOnce) {
    this.#slot = slot;
    this.#pollOnce = pollOnce;
  }

  /**
   * Adds a wait that is over. The first one starts a batch, and those that end meanwhile join it.
   * @param {End} end
   * @param {() => void} settle is called when it is the turn of this wait
   */
  add(end, settle) {
    this.#batch.push({ end, settle });
    if (this.#batch.length === 1) void this.#resolveBatch();
  }

  /**
   * Delays the batch until a request has returned, because it may show that another wait has ended earlier.
   * @template T
   * @param {Promise<T>} check
   */
  waitFor(check) {
    this.#openChecks.add(check);
    return check.finally(() => this.#openChecks.delete(check));
  }

  async #resolveBatch() {
    await turn();
    await Promise.allSettled(this.#openChecks);
    // A message or the end of a child may have come before a deadline that has passed.
    const hasPassedDeadline = this.#batch.some(({ end }) => !end.child && !end.message);
    if (hasPassedDeadline) await this.#pollOnce();
    await turn();
    // The run may have given up its concurrency slot for its children. The agent continues only with a slot.
    await this.#slot.take();
    const earliestFirst = this.#batch.splice(0).sort((a, b) => a.end.at - b.end.at);
    for (const { settle } of earliestFirst) settle();
  }
}
