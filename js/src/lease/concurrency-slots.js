import { unlessAborted } from "../platform/timers.js";

/**
 * Counts the runs of one `serve` against its `concurrency`. A run that has left its seat gets one before any new run.
 */
export class Seats {
  #events;
  /**
   * The runs that wait for a seat.
   * @type {Set<() => void>}
   */
  #returning = new Set();

  /**
   * @param {number} count
   * @param {{ onFree: () => void, onLack: () => void }} events
   */
  constructor(count, events) {
    this.free = count;
    this.#events = events;
  }

  /**
   * Takes free seats for a claim.
   * @param {number} count
   */
  reserve(count) {
    this.free -= count;
  }

  /** @param {number} count */
  giveBack(count) {
    this.free += count;
    for (const admit of this.#returning) {
      if (this.free === 0) break;
      this.#returning.delete(admit);
      admit();
    }
    if (this.free > 0) this.#events.onFree();
  }

  /** Turns a reserved seat into that of a run. */
  seat() {
    let seated = true;
    let admit = () => {};
    return {
      leave: () => {
        this.#returning.delete(admit);
        if (!seated) return;
        seated = false;
        this.giveBack(1);
      },
      /** @param {AbortSignal} signal */
      take: (signal) =>
        unlessAborted(
          new Promise((resolve) => {
            signal.throwIfAborted();
            admit = () => {
              this.free--;
              resolve((seated = true));
            };
            if (this.free > 0) return admit();
            this.#returning.add(admit);
            this.#events.onLack();
          }),
          signal,
        ),
    };
  }
}

/** @typedef {ReturnType<Seats["seat"]>} Seat */
