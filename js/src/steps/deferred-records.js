// Each step writes a start record, which tells later hosts that it has begun. Its function usually need not wait for
// that write. So the record is *deferred*: it goes with the run's next append, which for a quick step is that of its
// own outcome. The records of usage and of private lists are deferred in the same way.
/** @import { HeldRun, Timer } from "../types.js" */

/**
 * @typedef {Object} DeferredRecord
 * @property {string} event
 * @property {() => void} onStored
 * @property {import("./live-events.js").LiveSource} [source]
 */

/** A record that nobody waits for is sent after this time at the latest. */
const deferMs = 20;
/** Deferred records only join an append of at most this size. So they never make it too large for a node or a proxy. */
const maxSharedEvents = 500;
const maxSharedChars = 250_000;

/** The records that wait for the next append of a run. */
export class DeferredRecords {
  #heldRun;
  #flush;
  /** @type {DeferredRecord[]} */
  #records = [];
  /** When the first of them was added. */
  #oldestAt = 0;
  /**
   * Quick steps share one timer, because a timer costs much more than reading the clock.
   * @type {Timer | undefined}
   */
  #timer;
  /** The number of start records that are not in the log yet, whether they were taken or not. */
  #unstoredStarts = 0;
  #onStartStored = () => void this.#unstoredStarts--;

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

  /** @param {string} event a start record */
  addStart(event) {
    this.#unstoredStarts++;
    this.add({ event, onStored: this.#onStartStored });
  }

  /** @param {DeferredRecord} record */
  add(record) {
    if (this.isEmpty) this.#oldestAt = performance.now();
    this.#records.push(record);
    if (this.#timer === undefined) this.#timer = setTimeout(this.#flushIfOverdue, deferMs);
  }

  /** @param {DeferredRecord} record */
  drop(record) {
    const index = this.#records.indexOf(record);
    if (index >= 0) this.#records.splice(index, 1);
    return index >= 0;
  }

  /** Removes and returns the records. Call their `onStored` when they are in the log. */
  take() {
    return this.#records.splice(0);
  }

  /** Takes the start records for the last append of a host. It returns none if that could leave a gap. */
  takeForLastAppend() {
    const starts = this.take().flatMap(({ event, onStored }) => (onStored === this.#onStartStored ? [event] : []));
    // An earlier start record that is still in flight may never be stored. The log would then have only later ones.
    const hasNoGap = this.#unstoredStarts === starts.length;
    return hasNoGap && fitTogether(starts) ? starts : [];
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
 * Reports whether deferred records and other events may share one append.
 * @param {string[]} events
 */
export const fitTogether = (events) =>
  events.length <= maxSharedEvents && events.reduce((chars, event) => chars + event.length, 0) <= maxSharedChars;
