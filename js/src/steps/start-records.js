// Each step writes a start record, which tells later hosts that it has begun. Its function usually need not wait for
// that write. So the record is *deferred*: it goes with the run's next append, which for a quick step is that of its
// own outcome.
/** @import { HeldRun, Timer } from "../types.js" */

/** A start record that nobody waits for is sent after this time at the latest. */
const deferMs = 20;
/** Start records only join an append of at most this size. So they never make it too large for a node or a proxy. */
const maxSharedEvents = 500;
const maxSharedChars = 250_000;

/** The serialized start records that wait for the next append of a run. */
export class DeferredStartRecords {
  #heldRun;
  #flush;
  /** @type {string[]} */
  #records = [];
  /** When the first of them was added. */
  #oldestAt = 0;
  /**
   * Quick steps share one timer, because a timer costs much more than reading the clock.
   * @type {Timer | undefined}
   */
  #timer;
  /** The number of records that were taken, and are not in the log yet. */
  #inFlight = 0;

  /**
   * @param {HeldRun} heldRun
   * @param {() => void} flush takes and sends the records, when no append has come in time
   */
  constructor(heldRun, flush) {
    this.#heldRun = heldRun;
    this.#flush = flush;
  }

  get isEmpty() {
    return this.#records.length === 0;
  }

  /** @param {string} record */
  add(record) {
    this.#records.push(record);
    if (this.#records.length === 1) this.#oldestAt = performance.now();
    if (this.#timer === undefined) this.#timer = setTimeout(this.#flushIfOverdue, deferMs);
  }

  /** Removes and returns the records. Call `markStored` when they are in the log. */
  take() {
    this.#inFlight += this.#records.length;
    return this.#records.splice(0);
  }

  /** @param {number} count */
  markStored(count) {
    this.#inFlight -= count;
  }

  /** Takes the records for the last append of a host. It returns none if that could leave a gap. */
  takeForLastAppend() {
    // An earlier start record that is still in flight may never be stored. The log would then have only later ones.
    const hasNoGap = this.#inFlight === 0;
    const records = this.take();
    return hasNoGap && fitTogether(records) ? records : [];
  }

  #flushIfOverdue = () => {
    this.#timer = undefined;
    if (this.isEmpty || this.#heldRun.signal.aborted) return;
    const leftMs = this.#oldestAt + deferMs - performance.now();
    if (leftMs >= 1) this.#timer = setTimeout(this.#flushIfOverdue, leftMs);
    else this.#flush();
  };
}

/**
 * Reports whether start records and other events may share one append.
 * @param {string[]} events
 */
export const fitTogether = (events) =>
  events.length <= maxSharedEvents && events.reduce((chars, event) => chars + event.length, 0) <= maxSharedChars;
