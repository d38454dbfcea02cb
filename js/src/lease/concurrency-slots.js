// Enforces the option `concurrency` of `serve`. Each run occupies a slot. It can leave the slot while it only waits,
// and must then get one again before it continues.
import { unlessAborted } from "../platform/timers.js";

/** The slots of one call of `serve`. A run that has left its slot gets the next free one, before any new run. */
export class ConcurrencySlots {
  #events;
  /**
   * For each run that waits to get a slot again, the function that gives it one.
   * @type {Set<() => void>}
   */
  #waiting = new Set();

  /**
   * @param {number} count
   * @param {{ onFree: () => void, onLack: () => void }} events `onFree` is called when a slot is free for a new run,
   *   and `onLack` when a run must wait for one
   */
  constructor(count, events) {
    this.free = count;
    this.#events = events;
  }

  /**
   * Reserves free slots before a claim, which is the host's request for ready runs. Each run that it gets needs one.
   * @param {number} count
   */
  reserve(count) {
    this.free -= count;
  }

  /**
   * Frees slots. The runs that wait get them first.
   * @param {number} count
   */
  giveBack(count) {
    this.free += count;
    for (const admit of this.#waiting) {
      if (this.free === 0) break;
      this.#waiting.delete(admit);
      admit();
    }
    if (this.free > 0) this.#events.onFree();
  }

  /** Assigns a reserved slot to a run. The run frees it with `leave`, and waits for a slot again with `take`. */
  assign() {
    let hasSlot = true;
    let admit = () => {};
    const leave = () => {
      this.#waiting.delete(admit);
      if (!hasSlot) return;
      hasSlot = false;
      this.giveBack(1);
    };
    const take = (/** @type {AbortSignal} */ signal) => {
      const admitted = new Promise((resolve) => {
        signal.throwIfAborted();
        admit = () => {
          this.free--;
          hasSlot = true;
          resolve(true);
        };
        if (this.free > 0) {
          admit();
        } else {
          this.#waiting.add(admit);
          this.#events.onLack();
        }
      });
      return unlessAborted(admitted, signal);
    };
    return { leave, take };
  }
}

/** @typedef {ReturnType<ConcurrencySlots["assign"]>} Slot */
