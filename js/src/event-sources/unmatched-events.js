// After a takeover, an agent that returns events sends them all again, and alignment.js compares this replay with the
// log. For that, it reads ahead in the log. This file holds the stored events that were read and not matched yet.
//
// They wait by kind, because each kind has its own rule:
// - A *delta* is a piece of a text. Deltas are matched by their characters (unmatched-texts.js).
// - A *notice* is a CUSTOM or RAW event. The replay may leave it out (unmatched-notices.js).
// - All other events are *strict*: the replay must send them in the same order.
//
// An event that begins or ends a text is a *bound* of that text: no delta may move past it. So it also waits in the
// queue of that text.
import { differenceOf, divergedError, hintOf, noticeFingerprintOf } from "./event-comparison.js";
import { UnmatchedNotices } from "./unmatched-notices.js";
import { UnmatchedTexts } from "./unmatched-texts.js";
/** @import { ChunkEventTracker } from "./chunk-event-tracking.js" */
/** @import { ParsedEvent } from "./replay-event-classification.js" */

/** The stored events that the replay has yet to send. */
export class UnmatchedEvents {
  texts = new UnmatchedTexts();
  notices = new UnmatchedNotices();
  /** @type {ParsedEvent[]} */
  #strict = [];
  #strictSize = 0;
  /** Strict events are numbered, in their `sequence`. This is the last number. It gives a notice its position. */
  #lastSequence = 0;

  get hasStrict() {
    return this.#strict.length > 0;
  }

  /** Whether the replay must still send something. Notices do not count. */
  get hasRequired() {
    return this.hasStrict || this.texts.hasDeltas;
  }

  /** The estimated memory of the required events, in characters. */
  get size() {
    return this.#strictSize + this.texts.size;
  }

  /** The event that ends all texts, such as RUN_FINISHED, if there is one. Nothing is read beyond it. */
  get barrier() {
    const last = this.#strict.at(-1);
    return last?.isBarrier ? last : undefined;
  }

  /** Returns the required event with the lowest offset. */
  first() {
    const delta = this.texts.firstDelta();
    const strict = this.#strict.at(0);
    if (!delta || !strict) return delta ?? strict;
    return delta.offset < strict.offset ? delta : strict;
  }

  /**
   * Adds the next event of the log.
   * @param {ParsedEvent} stored
   * @param {ChunkEventTracker} replayedStreams the streams of *_CHUNK events that are open in the replay
   */
  add(stored, replayedStreams) {
    if (stored.kind === "notice") {
      this.notices.add(noticeFingerprintOf(stored.event), this.#lastSequence);
      return;
    }
    if (stored.kind === "strict") this.#addStrict(stored);
    else this.#addBoundsOfChunk(stored, replayedStreams);
    if (stored.text !== "") this.texts.addDelta(stored);
  }

  /**
   * Removes the first strict event. It throws `diverged` unless the event of the replay equals it.
   * @param {ParsedEvent} replayed
   * @param {Record<string, string>} ids `runId` and `threadId` of the run
   */
  matchStrict(replayed, ids) {
    const [stored] = this.#strict;
    // For most types, only some fields count. For a *_CHUNK event that belongs to no text, all do.
    const difference = differenceOf(stored.event, replayed.event, ids, stored.hasNoStream || replayed.hasNoStream);
    if (difference) throw divergedError(stored, replayed, difference.field, hintOf(difference, stored.event.type));
    this.texts.checkNoTextBefore(stored, replayed);
    this.texts.removeThrough(stored);
    this.#strict.shift();
    this.#strictSize -= stored.size;
    this.notices.dropBefore(stored.sequence);
  }

  /**
   * Removes an equal notice before the first strict event, and reports whether there was one.
   * @param {string | undefined} fingerprint from `noticeFingerprintOf`
   */
  takeNotice(fingerprint) {
    return this.notices.takeBefore(fingerprint, this.#strict[0]?.sequence ?? Infinity);
  }

  /** @param {ParsedEvent} stored */
  #addStrict(stored) {
    stored.sequence = ++this.#lastSequence;
    this.#strict.push(stored);
    this.#strictSize += stored.size;
    for (const key of stored.bounds) this.texts.addBound(key, stored);
  }

  /**
   * *_CHUNK events have no END. The chunks of one text form a *stream*, and a chunk of another text can close that
   * stream. The closing chunk is then a bound of the closed text. This adds no bound for a stream that the replay has
   * closed already, because the replay would never reach that bound.
   * @param {ParsedEvent} stored
   * @param {ChunkEventTracker} replayedStreams
   */
  #addBoundsOfChunk(stored, replayedStreams) {
    for (const key of stored.closedKeys) {
      if (replayedStreams.has(key) || this.texts.has(key)) this.texts.addBound(key, stored);
    }
  }
}
