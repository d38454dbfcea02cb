// Loads the events of a run in pages, when the tab "Events" or the keys j and k need them, and keeps them by offset.
import { get, isArchiveError, runPath } from "../api/request.js";
import { isStepRecord } from "./special-events.js";

/** @import { Event, Frame, Record } from "../types.d.ts" */

/** How many events one request gets. */
const pageSize = 200;

/**
 * Reports whether the keys j and k skip an event. They skip deltas and step records.
 * @param {Event | undefined} e
 */
const isMinor = (e) => e !== undefined && (/_(CONTENT|CHUNK|ARGS)$/.test(e.type) || isStepRecord(e));

export class EventPages {
  /** @type {Map<number, Promise<void>>} the pages that are being loaded, by their number */
  #pages = new Map();
  /** @type {Map<number, Record>} */
  #records = new Map();

  /**
   * @param {Frame} frame
   * @param {string} id of the run
   * @param {(records: Record[]) => void} added gets the new events of each response
   */
  constructor(frame, id, added) {
    this.frame = frame;
    this.id = id;
    this.added = added;
  }

  /**
   * Returns the event at an offset, if it is loaded.
   * @param {number} offset
   */
  get(offset) {
    return this.#records.get(offset);
  }

  /**
   * Starts to load the events at some offsets, unless they are loaded or on their way.
   * @param {number[]} offsets
   * @param {number} tail
   */
  want(offsets, tail) {
    for (const offset of offsets) {
      if (this.#records.has(offset) || this.#pages.has(Math.floor(offset / pageSize))) continue;
      // A page that fails to load is requested again, so only errors of the archive are reported.
      this.#load(offset, tail).then(this.frame.draw, (e) => isArchiveError(e) && this.frame.fail(e));
    }
  }

  /**
   * Finds where the key j or k moves the view: to the nearest moment whose last event is neither a delta nor a step
   * record. The moment N is the run after N events, so its last event has the offset N - 1.
   * @param {number} offset the shown moment
   * @param {1 | -1} step forward or back
   * @param {number} tail
   */
  async beyondDeltas(offset, step, tail) {
    for (let next = offset + step; next > 0 && next <= tail; next += step) {
      if (!this.#records.has(next - 1)) await this.#load(next - 1, tail);
      if (!isMinor(this.#records.get(next - 1)?.event)) return next;
    }
    return step > 0 ? tail : 0;
  }

  /**
   * Loads the page that has an offset.
   * @param {number} offset
   * @param {number} tail
   */
  #load(offset, tail) {
    const n = Math.floor(offset / pageSize);
    const end = Math.min(tail, (n + 1) * pageSize);
    const loading = this.#pages.get(n) ?? this.#loadRange(n * pageSize, end);
    this.#pages.set(n, loading);
    loading.then(
      () => this.#pages.delete(n),
      () =>
        setTimeout(() => {
          // After a failure, the next drawing requests the page again.
          this.#pages.delete(n);
          this.frame.draw();
        }, 1000),
    );
    return loading;
  }

  /**
   * Loads the missing events from an offset up to, but not including, another.
   * @param {number} from
   * @param {number} end
   */
  async #loadRange(from, end) {
    let next = from;
    while (next < end) {
      if (this.#records.has(next)) {
        next++;
        continue;
      }
      // If the events are large, a response has only some of them.
      const { events } = await get(`${runPath(this.id)}/events?from=${next}&limit=${end - next}`);
      this.#store(events);
    }
  }

  /** @param {Record[]} records */
  #store(records) {
    const added = records.filter((record) => !this.#records.has(record.offset));
    for (const record of records) this.#records.set(record.offset, record);
    this.added(added);
  }
}
