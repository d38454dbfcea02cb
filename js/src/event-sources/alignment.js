// After a takeover, an agent that returns events sends its run again from the first event. This module aligns that
// replay with the log: it skips the events that are stored, finds the new ones, and throws if the two differ.
//
// For each event that the replay has sent, it reads stored events until it has one to compare with. At the end
// of the log, the event is *missing*, and must be appended. For example, the log has START, "Hel" and "lo w":
//
//   sent       read from the log   still unmatched   missing
//   START      START
//   "Hello"    "Hel", "lo w"       " w"
//   " world"                                         "orld"
//   END                                              END
//
// There are three kinds of event:
// - A *delta* is a piece of a text: of a message, or of the arguments of a tool call. The replay may divide and
//   interleave texts differently.
// - A *notice* is a CUSTOM or RAW event. Either side may lack it.
// - All other events are *strict*: both sides must have them in the same order.
//
// Stored deltas and strict events are *required*: the replay must send them.
import { ChunkEventTracker } from "./chunk-event-tracking.js";
import { divergedError, noticeFingerprintOf } from "./event-comparison.js";
import { ParsedEvent } from "./replay-event-classification.js";
import { UnmatchedEvents } from "./unmatched-events.js";

/** How many characters one side may be ahead of the other one. */
const maxAheadChars = 8 << 20;
const maxNoticeSearchEvents = 1024;
const maxNoticeSearchChars = 256 << 10;

/**
 * Compares a replay with the log, by the rules of `POST /v1/runs/{runId}/replay` (event/alignment/doc.go). Both sides
 * are read as streams, so a long run needs little memory.
 */
export class Alignment {
  #ids;

  // The side of the log.
  #readPage;
  #tail;
  #nextOffset = 0;
  /**
   * The rest of the last page of stored events, in reverse order.
   * @type {any[]}
   */
  #page = [];
  /**
   * AG-UI's *_CHUNK events have no START and END, and may omit their id. So each side tracks its open *streams* of
   * chunks.
   */
  #storedStreams = new ChunkEventTracker();
  #unmatched = new UnmatchedEvents();

  // The side of the replay.
  #replayedStreams = new ChunkEventTracker();
  /**
   * The events that the log lacks.
   * @type {ParsedEvent[]}
   */
  #missing = [];
  #missingSize = 0;
  #hasReplayEnded = false;

  /**
   * @param {(from: number) => Promise<any[]>} readPage returns stored events from an offset on, at least one
   * @param {{ runId: string, threadId: string, tail: number }} run
   */
  constructor(readPage, { runId, threadId, tail }) {
    this.#readPage = readPage;
    this.#ids = { runId, threadId };
    this.#tail = tail;
  }

  /** Whether the next events can simply be appended, because the log has nothing more to compare with. */
  get done() {
    return this.comparedUpTo === this.#tail && this.#unmatched.notices.isEmpty && !this.#hasMissing;
  }

  /** The number of stored events that the replay has matched, from the start on. */
  get comparedUpTo() {
    return this.#unmatched.first()?.offset ?? this.#nextOffset;
  }

  /** Missing events keep their order. So while one waits to be appended, nothing more is read from the log. */
  get #hasMissing() {
    return this.#missing.length > 0;
  }

  /**
   * Compares the next event of the replay. It throws `diverged` if the log has something else.
   * @param {string} json
   */
  async take(json) {
    const replayed = new ParsedEvent(JSON.parse(json), this.#replayedStreams, json);
    if (replayed.kind === "notice") await this.#matchNotice(replayed);
    else if (replayed.kind === "strict") await this.#matchStrict(replayed);
    else if (replayed.text === "") await this.#matchEmptyDelta(replayed);
    else await this.#matchDelta(replayed);
    // If this event ends streams of chunks, the replay has now passed the end of their texts.
    this.#unmatched.texts.closeStreams(replayed);
  }

  /** Says that nothing more will be sent, so that everything that the log lacks can be appended. */
  end() {
    this.#hasReplayEnded = true;
  }

  /**
   * Removes and returns the events to append now, as JSON. It returns none while required events are unmatched,
   * so that nothing is written before a difference is found.
   */
  missing() {
    if (!this.#hasReplayEnded && this.#unmatched.hasRequired) return [];
    const events = this.#missing;
    this.#missing = [];
    this.#missingSize = 0;
    // These events will be stored. Parsing them updates the chunk streams of the log's side.
    for (const { event } of events) new ParsedEvent(event, this.#storedStreams);
    return events.map(({ rest }) => rest);
  }

  /**
   * Matches a strict event with the next stored one, or queues it at the end of the log.
   * @param {ParsedEvent} replayed
   */
  async #matchStrict(replayed) {
    while (!this.#unmatched.hasStrict) {
      if (await this.#readStored(replayed)) continue;
      // The event is new, so it stands for both sides. If it ends a text, no stored part of that may be left.
      this.#unmatched.texts.checkNoTextBefore(replayed, replayed);
      // The replay has passed all stored notices, so forget those that it has not sent.
      this.#unmatched.notices.dropBefore(Infinity);
      return this.#addMissing(replayed);
    }
    this.#unmatched.matchStrict(replayed, this.#ids);
    if (replayed.text !== "") await this.#matchDelta(replayed); // the first chunk of a stream also has text
  }

  /**
   * Matches a delta with stored text, and queues what is left at the end of the log.
   * @param {ParsedEvent} replayed
   */
  async #matchDelta(replayed) {
    const { texts } = this.#unmatched;
    while (replayed.matchedChars < replayed.text.length) {
      // `key` identifies the text. A match advances `replayed.matchedChars`.
      if (texts.has(replayed.key)) {
        texts.matchFirstSegment(replayed);
        continue;
      }
      // A barrier is a stored event that ends all texts, such as RUN_FINISHED. No more of this text can follow it.
      const { barrier } = this.#unmatched;
      if (barrier) throw divergedError(barrier, replayed, "delta");
      if (!(await this.#readStored(replayed))) return this.#addMissing(replayed);
    }
  }

  /**
   * Handles an empty delta. It has no content, so it is appended only at the end of the log.
   * @param {ParsedEvent} replayed
   */
  async #matchEmptyDelta(replayed) {
    for (;;) {
      if (this.#hasMissing) return this.#addMissing(replayed);
      // The log has more that the replay must match, and nothing can be inserted before it. So drop the delta.
      if (this.#unmatched.hasRequired) return;
      const stored = await this.#readStored(replayed);
      if (!stored) return this.#addMissing(replayed);
      const isEmptyDelta = stored.kind === "delta" && stored.text === "";
      // If the log has the same empty delta, the two match.
      if (isEmptyDelta && stored.key === replayed.key && stored.event.type === replayed.event.type) return;
    }
  }

  /**
   * Looks for a notice between the strict events around it. Nothing can be inserted between stored events, so a notice
   * that is missing there is left out.
   * @param {ParsedEvent} replayed
   */
  async #matchNotice(replayed) {
    const unmatched = this.#unmatched;
    const fingerprint = noticeFingerprintOf(replayed.event);
    if (unmatched.takeNotice(fingerprint)) return;
    if (this.#hasMissing) return this.#addMissing(replayed);
    const offsetLimit = this.#nextOffset + maxNoticeSearchEvents;
    const sizeLimit = unmatched.size + maxNoticeSearchChars;
    while (!unmatched.hasStrict && this.#nextOffset < offsetLimit && unmatched.size < sizeLimit) {
      const stored = await this.#readStored(replayed);
      if (!stored) {
        if (!unmatched.hasRequired) this.#addMissing(replayed);
        return;
      }
      if (stored.kind === "notice" && unmatched.takeNotice(fingerprint)) return;
    }
  }

  /**
   * Reads the next stored event into `#unmatched`, and returns it. It returns undefined if there is no more to compare
   * with.
   * @param {ParsedEvent} replayed the event of the replay, for an error
   */
  async #readStored(replayed) {
    if (this.#nextOffset === this.#tail || this.#hasMissing) return undefined;
    if (this.#page.length === 0) this.#page = (await this.#readPage(this.#nextOffset)).reverse();
    const stored = new ParsedEvent(this.#page.pop(), this.#storedStreams);
    stored.offset = this.#nextOffset++;
    this.#unmatched.add(stored, this.#replayedStreams);
    if (this.#unmatched.size > maxAheadChars) throw this.#tooFarApartError(replayed);
    return stored;
  }

  /**
   * Queues an event that the log lacks.
   * @param {ParsedEvent} replayed
   */
  #addMissing(replayed) {
    if (this.#unmatched.hasRequired) {
      if (this.#missingSize > maxAheadChars) throw this.#tooFarApartError(replayed);
      if (this.#breaksStoredStream(replayed))
        throw divergedError(/** @type {ParsedEvent} */ (this.#unmatched.first()), replayed, "type");
    }
    this.#missing.push(replayed);
    this.#missingSize += replayed.size;
  }

  /**
   * Reports whether appending an event would end a stored stream of chunks that the replay has not reached yet. That
   * stream could then not continue.
   * @param {ParsedEvent} replayed
   */
  #breaksStoredStream(replayed) {
    // Parsing an event changes the streams, so this tries it on a copy.
    const streams = new ChunkEventTracker();
    streams.open = [...this.#storedStreams.open];
    const closedInLog = new ParsedEvent(replayed.event, streams).closedKeys;
    return closedInLog.some((key) => !replayed.closedKeys.includes(key));
  }

  /** @param {ParsedEvent} replayed */
  #tooFarApartError(replayed) {
    const hint = "one of the two goes on for over 8 MiB before the other comes to this event";
    return divergedError(this.#unmatched.first() ?? replayed, replayed, "delta", hint);
  }
}
