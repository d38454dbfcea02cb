// After a takeover, an agent that returns events sends them all again, and alignment.js compares this replay with the
// log. The replay may divide a text differently ("Hel", "lo" matches "Hello"), and may interleave texts differently.
// So this file keeps a queue for each stored text, and matches the deltas of the replay with it by characters.
//
// A queue also has the *bounds* of its text: events that no delta may move past, such as the END of the message. A
// *barrier*, such as RUN_FINISHED, is a bound of all texts.
import { divergedError } from "./event-comparison.js";
/** @import { ParsedEvent } from "./replay-event-classification.js" */

/**
 * @typedef {Object} Segment one item in the queue of a text
 * @property {ParsedEvent} stored a delta or a bound
 * @property {string} [text] the unmatched rest of a delta. A bound has none
 */

/** The stored texts that the replay has not sent yet. A method throws `diverged` if it finds a difference. */
export class UnmatchedTexts {
  /**
   * The queues, by the key of their text. None is empty.
   * @type {Map<string, Segment[]>}
   */
  #queues = new Map();
  #deltaCount = 0;
  /** The estimated memory of the deltas, in characters. It limits how far alignment.js reads ahead in the log. */
  size = 0;

  get hasDeltas() {
    return this.#deltaCount > 0;
  }

  /**
   * Reports whether a text has an unmatched delta or bound.
   * @param {string} key
   */
  has(key) {
    return this.#queues.has(key);
  }

  /** @param {ParsedEvent} stored */
  addDelta(stored) {
    this.#push(stored.key, { stored, text: stored.text });
    this.#deltaCount++;
    this.size += stored.size;
  }

  /**
   * @param {string} key
   * @param {ParsedEvent} stored
   */
  addBound(key, stored) {
    this.#push(key, { stored });
  }

  /** Returns the unmatched delta with the lowest offset. */
  firstDelta() {
    if (!this.hasDeltas) return undefined;
    /** @type {ParsedEvent | undefined} */
    let first;
    for (const queue of this.#queues.values()) {
      for (const { stored, text } of queue) {
        if (text !== undefined && (!first || stored.offset < first.offset)) first = stored;
      }
    }
    return first;
  }

  /**
   * Matches as much of a delta as the first segment of its text covers, and adds that length to
   * `replayed.matchedChars`. That text must have a queue.
   * @param {ParsedEvent} replayed
   */
  matchFirstSegment(replayed) {
    const [segment] = /** @type {Segment[]} */ (this.#queues.get(replayed.key));
    const { stored, text } = segment;
    if (text === undefined) throw divergedError(stored, replayed, "delta");
    if (stored.event.type !== replayed.event.type) throw divergedError(stored, replayed, "type");
    const replayedPart = replayed.text.slice(replayed.matchedChars, replayed.matchedChars + text.length);
    if (!text.startsWith(replayedPart)) throw divergedError(stored, replayed, "delta");
    replayed.matchedChars += replayedPart.length;
    segment.text = text.slice(replayedPart.length);
    if (segment.text === "") this.#shift(replayed.key);
  }

  /**
   * Throws if the replay has reached a bound, but has left out stored text before it.
   * @param {ParsedEvent} bound the stored event, or `replayed` if the log lacks it
   * @param {ParsedEvent} replayed
   */
  checkNoTextBefore(bound, replayed) {
    if (bound.isBarrier && this.hasDeltas)
      throw divergedError(/** @type {ParsedEvent} */ (this.firstDelta()), replayed, "delta");
    for (const key of bound.bounds) {
      for (const { stored, text } of this.#queues.get(key) ?? []) {
        if (text !== undefined) throw divergedError(stored, replayed, "delta");
        if (stored === bound) break;
      }
    }
  }

  /**
   * Removes a matched bound from its queues, with all segments before it.
   * @param {ParsedEvent} bound
   */
  removeThrough(bound) {
    for (const key of bound.bounds) {
      while (this.has(key)) {
        const removed = this.#shift(key);
        if (removed === bound) break;
      }
    }
  }

  /**
   * *_CHUNK events have no END: a later event closes their stream, and `replayed.closedKeys` has the keys of those
   * texts. This ends them. It throws if the log has more text in one.
   * @param {ParsedEvent} replayed
   */
  closeStreams(replayed) {
    for (const key of replayed.closedKeys) {
      const first = this.#queues.get(key)?.[0];
      if (!first) continue;
      if (first.text !== undefined) throw divergedError(first.stored, replayed, "delta");
      // The text's queue begins with a bound. If that is a delta of another text, it has only closed this stream, so
      // remove it now. Any other bound stays until the replay sends it, which calls `removeThrough`.
      const isClosedByStoredChunk = first.stored.kind === "delta";
      if (isClosedByStoredChunk) this.#shift(key);
    }
  }

  /**
   * @param {string} key
   * @param {Segment} segment
   */
  #push(key, segment) {
    const queue = this.#queues.get(key);
    if (queue) queue.push(segment);
    else this.#queues.set(key, [segment]);
  }

  /**
   * Removes the first segment of a text, and returns its event.
   * @param {string} key
   */
  #shift(key) {
    const queue = /** @type {Segment[]} */ (this.#queues.get(key));
    const { stored, text } = /** @type {Segment} */ (queue.shift());
    if (text !== undefined) {
      this.#deltaCount--;
      this.size -= stored.size;
    }
    if (queue.length === 0) this.#queues.delete(key);
    return stored;
  }
}
