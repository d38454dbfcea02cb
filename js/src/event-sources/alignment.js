// After a takeover, an agent that returns events sends its run again from the first event. This module aligns that
// replay with the log: it skips the events that are stored, finds the new ones, and throws if the two differ.
//
// The two sides, the log and the replay, need not be identical. There are three kinds of event:
// - A *delta* is a piece of a *text*, which is the content of one message or the arguments of one tool call. The replay
//   may divide a text differently ("Hel", "lo" matches "Hello"), and may interleave different texts differently.
// - A *notice* is a CUSTOM or RAW event. It may be missing on either side.
// - All other events are *strict*: both sides must have them in the same order.
//
// A strict event is a *bound* of a text if no delta of that text may move past it, such as the END of its message. A
// *barrier*, such as RUN_FINISHED, is a bound of all texts.
import { RunlogError } from "../errors.js";
import { ChunkStreams, closesAll } from "./chunk-streams.js";
import { differenceOf, hintOf, noticeOf } from "./event-comparison.js";

/** How many characters one side may be ahead of the other one. */
const maxAheadChars = 8 << 20;
/** How many CUSTOM and RAW events of the log are kept, because the new host may still send them. */
const maxNotices = 4096;
/** How far ahead the log is searched for a notice: in events, and in characters. */
const searchEvents = 1024;
const searchSize = 256 << 10;

const noticeTypes = new Set(["CUSTOM", "RAW"]);
const stringOrEmpty = (/** @type {unknown} */ id) => (typeof id === "string" ? id : "");

/** An event of either side, classified for the comparison, with the progress of that comparison. */
export class Item {
  /**
   * - `strict`: has a fixed position among all strict events.
   * - `delta`: a piece of a text. Pieces can be divided differently, and move among events of other ids.
   * - `notice`: CUSTOM or RAW. Either side may lack it.
   * @type {"strict" | "delta" | "notice"}
   */
  kind = "strict";
  /** Identifies the text that the delta belongs to: "m" (message), "r" (reasoning) or "t" (tool call), and the id. */
  key = "";
  /**
   * The keys of the texts whose deltas cannot move past this event.
   * @type {string[]}
   */
  bounds = [];
  /**
   * The keys of the texts whose stream of chunks this event ends.
   * @type {string[]}
   */
  closes = [];
  /** Whether this is a chunk that opens its stream. That is a strict event with a delta. */
  opens = false;
  /** Whether this is a chunk that belongs to no stream. */
  hasNoStream = false;
  /** How many characters of the delta the log already has. */
  matchedChars = 0;
  /** The offset of a stored event. */
  offset = 0;
  /** The number of a stored strict event among all strict events. */
  sequence = 0;

  /**
   * @param {any} event
   * @param {ChunkStreams} streams the open streams of *_CHUNK events on the same side. The constructor updates them
   * @param {string} [json] only for an event of the replay
   */
  constructor(event, streams, json = "") {
    this.event = event;
    this.json = json;
    /** The subagent of the event, or "" for the run's own agent. */
    this.subagent = stringOrEmpty(event.subagentRunId);
    const { type } = event;
    const message = "m" + stringOrEmpty(event.messageId);
    // A message and its reasoning can have the same id and be open at the same time.
    const reasoning = "r" + stringOrEmpty(event.messageId);
    const call = "t" + stringOrEmpty(event.toolCallId);
    if (noticeTypes.has(type)) this.kind = "notice";
    else if (type === "TEXT_MESSAGE_CONTENT") this.#belongsTo(message);
    else if (type === "REASONING_MESSAGE_CONTENT") this.#belongsTo(reasoning);
    else if (type === "TOOL_CALL_ARGS") this.#belongsTo(call);
    else if (type === "THINKING_TEXT_MESSAGE_CONTENT") this.#belongsTo("thinking");
    else if (/^TEXT_MESSAGE_(START|END)$/.test(type)) this.bounds.push(message);
    else if (/^REASONING_MESSAGE_(START|END)$/.test(type)) this.bounds.push(reasoning);
    else if (/^(TOOL_CALL_RESULT|ACTIVITY_(SNAPSHOT|DELTA))$/.test(type)) this.bounds.push(message, reasoning);
    else if (/^TOOL_CALL_(START|END)$/.test(type)) this.bounds.push(call);
    else if (/^THINKING_TEXT_MESSAGE_(START|END)$/.test(type)) this.bounds.push("thinking");
    /** Whether no delta at all can move past this event. */
    this.isBarrier = closesAll.has(type);
    streams.update(this);
    /** The delta. It is empty for other events. */
    this.text = this.kind === "delta" || this.opens ? stringOrEmpty(event.delta) : "";
    /** An estimate of the memory that the event needs, in characters. A delta has about 100 beside its text. */
    this.size = json.length || (this.kind === "strict" ? JSON.stringify(event).length : this.text.length + 100);
  }

  /** @param {string} key */
  #belongsTo(key) {
    this.kind = "delta";
    this.key = key;
  }

  /** The event with only the text that the log lacks, as JSON. */
  get rest() {
    return this.matchedChars === 0
      ? this.json
      : JSON.stringify({ ...this.event, delta: this.text.slice(this.matchedChars) });
  }
}

/**
 * What the replay must send next for one text. With `text`, it is the unmatched rest of the stored delta `item`.
 * Without `text`, `item` is a bound, which the replay must send before any later delta of this text.
 * @typedef {{ item: Item, text?: string }} Segment
 */

/**
 * Compares a run that is sent again from its first event with the log, and finds what the log lacks. Its rules
 * are those of `POST /v1/runs/{runId}/replay`: see docs/reference/api.md. Both sides are read as streams, so a long run
 * needs little memory.
 *
 * The replay drives the comparison. For each of its events, `take` does this:
 *   1. It reads stored events until it has one to compare with. They wait by kind: strict events in the one queue
 *      `#strict`, deltas in a queue for each text in `#texts`, and notices in `#notices`. A bound is in `#strict` and
 *      also in the queue of its text, where it holds back the later deltas.
 *   2. It compares a strict event or a delta with the head of its queue, and removes what has matched. A difference
 *      throws. A notice is only searched for.
 *   3. At the end of the log, it puts the event into `#missing`, to be appended.
 *
 * For example, the log has the START of a message, and the deltas "Hel" and "lo w":
 *
 *   replay     read from the log   left in #texts   added to #missing
 *   START      START
 *   "Hello"    "Hel", "lo w"       " w"
 *   " world"                                        "orld"
 *   END                                             END
 */
export class Alignment {
  // The reading of the log.
  #read;
  #ids;
  /** The tail of the log. */
  #end;
  /** The offset of the next stored event to read. */
  #next = 0;
  /**
   * The rest of the last page of stored events, in reverse order.
   * @type {any[]}
   */
  #page = [];
  /** The open streams of *_CHUNK events in the log. */
  #stored = new ChunkStreams();
  /** The open streams of *_CHUNK events in the replay. */
  #sent = new ChunkStreams();

  // The stored events that were read, and that the replay has not matched yet.
  /**
   * Stored strict events that the replay has not sent yet. Only the last one can be a barrier.
   * @type {Item[]}
   */
  #strict = [];
  /**
   * The unmatched segments of each stored text, by its key.
   * @type {Map<string, Segment[]>}
   */
  #texts = new Map();
  /** The number of segments in `#texts` that are not bounds. */
  #textSegmentCount = 0;
  /**
   * The unmatched stored notices, each with the number of the strict event before it.
   * @type {{ notice: string | undefined, sequence: number }[]}
   */
  #notices = [];
  /** The number of strict events that were read. */
  #sequence = 0;
  /** The size of the stored events that were read and are not matched yet. */
  #ahead = 0;

  // The new events of the replay.
  /**
   * The events of the replay that the log lacks.
   * @type {Item[]}
   */
  #missing = [];
  #missingSize = 0;
  /** Whether the replay has ended. */
  #ended = false;

  /**
   * @param {(from: number) => Promise<any[]>} read returns stored events from an offset on, at least one
   * @param {{ runId: string, threadId: string, tail: number }} run
   */
  constructor(read, { runId, threadId, tail }) {
    this.#read = read;
    this.#ids = { runId, threadId };
    this.#end = tail;
  }

  /** Whether the replay has matched all stored events that were read so far, apart from notices. */
  get #isCaughtUp() {
    return this.#strict.length === 0 && this.#textSegmentCount === 0;
  }

  /** Whether the next events can simply be appended, because the log has nothing more to compare with. */
  get done() {
    return this.covered === this.#end && this.#notices.length === 0 && this.#missing.length === 0;
  }

  /** The number of stored events that the replay has matched, from the start on. */
  get covered() {
    return this.#firstUnmatched()?.offset ?? this.#next;
  }

  /**
   * Compares the next event of the replay. It throws `diverged` if the log has something else.
   * @param {string} json
   */
  async take(json) {
    const item = new Item(JSON.parse(json), this.#sent, json);
    if (item.kind === "notice") await this.#matchNotice(item);
    else if (item.kind === "strict") await this.#matchStrict(item);
    else if (item.text === "") await this.#matchEmptyDelta(item);
    else await this.#matchDelta(item);
    this.#checkClosed(item);
  }

  /** Says that nothing more will be sent, so that everything that the log lacks can be appended. */
  end() {
    this.#ended = true;
  }

  /**
   * Removes and returns the events to append now, as JSON. It returns none until the replay has matched the whole log,
   * so that nothing is written before a difference is found.
   */
  missing() {
    if (!this.#ended && !this.#isCaughtUp) return [];
    const items = this.#missing;
    this.#missing = [];
    this.#missingSize = 0;
    // These events will be stored. Creating an item updates the chunk streams of the log's side.
    for (const { event } of items) new Item(event, this.#stored);
    return items.map(({ rest }) => rest);
  }

  /**
   * Queues an event that the log lacks.
   * @param {Item} item
   */
  #addMissing(item) {
    if (!this.#isCaughtUp) {
      if (this.#missingSize > maxAheadChars) throw this.#tooFarApartError(item);
      if (this.#breaksStoredStream(item)) throw diverged(/** @type {Item} */ (this.#firstUnmatched()), item, "type");
    }
    this.#missing.push(item);
    this.#missingSize += item.size;
  }

  /**
   * Reports whether appending an event would end a stored stream of chunks that the replay has not reached yet. That
   * stream could then not continue.
   * @param {Item} item
   */
  #breaksStoredStream(item) {
    const streams = new ChunkStreams();
    streams.open = [...this.#stored.open];
    return new Item(item.event, streams).closes.some((key) => !item.closes.includes(key));
  }

  /**
   * Matches a strict event with the next stored one, or queues it at the end of the log.
   * @param {Item} item
   */
  async #matchStrict(item) {
    while (this.#strict.length === 0) {
      if (await this.#readStored(item)) continue;
      this.#checkBefore(item, item);
      this.#dropNoticesBefore(Infinity);
      return this.#addMissing(item);
    }
    const stored = this.#strict[0];
    const difference = differenceOf(stored.event, item.event, this.#ids, stored.hasNoStream || item.hasNoStream);
    if (difference) throw diverged(stored, item, difference.field, hintOf(difference, stored.event.type));
    this.#checkBefore(stored, item);
    for (const key of stored.bounds) this.#removeThrough(key, stored);
    this.#strict.shift();
    this.#ahead -= stored.size;
    this.#dropNoticesBefore(stored.sequence);
    if (item.text !== "") await this.#matchDelta(item);
  }

  /**
   * Removes the segments of a text up to and including the bound of a stored event.
   * @param {string} key
   * @param {Item} stored
   */
  #removeThrough(key, stored) {
    while (this.#texts.has(key)) {
      const isBound = this.#texts.get(key)?.[0].item === stored;
      this.#shiftSegment(key);
      if (isBound) return;
    }
  }

  /**
   * Throws if the log has text before a strict event that the replay has not sent before that event.
   * @param {Item} bound the stored strict event, or the event of the replay if the log lacks it
   * @param {Item} item the event of the replay
   */
  #checkBefore(bound, item) {
    if (bound.isBarrier && this.#textSegmentCount > 0)
      throw diverged(/** @type {Item} */ (this.#firstUnmatchedText()), item, "delta");
    for (const key of bound.bounds) {
      for (const segment of this.#texts.get(key) ?? []) {
        if (segment.text !== undefined) throw diverged(segment.item, item, "delta");
        if (segment.item === bound) break;
      }
    }
  }

  /**
   * Throws if an event of the replay has ended a stream of chunks in which the log has more text.
   * @param {Item} item
   */
  #checkClosed(item) {
    for (const key of item.closes) {
      const first = this.#texts.get(key)?.[0];
      if (first?.text !== undefined) throw diverged(first.item, item, "delta");
      if (first?.item.kind === "delta") this.#shiftSegment(key);
    }
  }

  /**
   * Matches a delta with stored text, and queues what is left at the end of the log.
   * @param {Item} item
   */
  async #matchDelta(item) {
    while (item.matchedChars < item.text.length) {
      const segment = this.#texts.get(item.key)?.[0];
      if (segment) {
        this.#matchSegment(item, segment);
        continue;
      }
      const last = this.#strict.at(-1);
      if (last?.isBarrier) throw diverged(last, item, "delta");
      if (!(await this.#readStored(item))) return this.#addMissing(item);
    }
  }

  /**
   * Compares a delta with the next stored text of its id.
   * @param {Item} item
   * @param {Segment} segment
   */
  #matchSegment(item, segment) {
    const { text, item: stored } = segment;
    if (text === undefined) throw diverged(stored, item, "delta");
    if (stored.event.type !== item.event.type) throw diverged(stored, item, "type");
    const length = Math.min(text.length, item.text.length - item.matchedChars);
    if (text.slice(0, length) !== item.text.slice(item.matchedChars, item.matchedChars + length))
      throw diverged(stored, item, "delta");
    item.matchedChars += length;
    segment.text = text.slice(length);
    if (segment.text === "") this.#shiftSegment(item.key);
  }

  /**
   * Handles an empty delta. It has no content, so it is appended only at the end of the log.
   * @param {Item} item
   */
  async #matchEmptyDelta(item) {
    for (;;) {
      if (this.#missing.length > 0) return this.#addMissing(item);
      if (!this.#isCaughtUp) return;
      const read = await this.#readStored(item);
      if (!read) return this.#addMissing(item);
      if (read.kind === "delta" && read.text === "" && read.key === item.key && read.event.type === item.event.type)
        return;
    }
  }

  /**
   * Looks for a CUSTOM or RAW event between the strict events around it. Nothing can be inserted between
   * stored events, so a notice that is missing there is left out.
   * @param {Item} item
   */
  async #matchNotice(item) {
    const notice = noticeOf(item.event);
    if (this.#takeNotice(notice)) return;
    if (this.#missing.length > 0) return this.#addMissing(item);
    const from = this.#next;
    const ahead = this.#ahead;
    while (this.#strict.length === 0 && this.#next - from < searchEvents && this.#ahead - ahead < searchSize) {
      const read = await this.#readStored(item);
      if (!read) {
        if (this.#isCaughtUp) this.#addMissing(item);
        return;
      }
      if (read.kind === "notice" && this.#takeNotice(notice)) return;
    }
  }

  /**
   * Reads the next stored event, and indexes it for the comparison. It returns undefined at the end of the log.
   * @param {Item} sent the event of the replay, for an error
   */
  async #readStored(sent) {
    if (this.#next === this.#end || this.#missing.length > 0) return undefined;
    if (this.#page.length === 0) this.#page = (await this.#read(this.#next)).reverse();
    const item = new Item(this.#page.pop(), this.#stored);
    item.offset = this.#next++;
    this.#indexStored(item);
    if (this.#ahead > maxAheadChars) throw this.#tooFarApartError(sent);
    return item;
  }

  /**
   * Adds a stored event to the unmatched notices, strict events or texts.
   * @param {Item} item
   */
  #indexStored(item) {
    if (item.kind === "notice") {
      if (this.#notices.length === maxNotices) this.#notices.shift();
      this.#notices.push({ notice: noticeOf(item.event), sequence: this.#sequence });
      return;
    }
    if (item.kind === "strict") {
      item.sequence = ++this.#sequence;
      this.#strict.push(item);
      this.#ahead += item.size;
      for (const key of item.bounds) this.#pushSegment(key, { item });
    } else {
      // A chunk that continues one stream is a bound of the streams that it closes. Skip a stream that the replay has
      // closed already, because the replay would never reach that bound.
      for (const key of item.closes) if (this.#sent.has(key) || this.#texts.has(key)) this.#pushSegment(key, { item });
    }
    if (item.text === "") return;
    this.#pushSegment(item.key, { item, text: item.text });
    this.#textSegmentCount++;
    this.#ahead += item.size;
  }

  /**
   * @param {string} key
   * @param {Segment} segment
   */
  #pushSegment(key, segment) {
    const segments = this.#texts.get(key);
    if (segments) segments.push(segment);
    else this.#texts.set(key, [segment]);
  }

  /**
   * Removes the first segment of a text.
   * @param {string} key
   */
  #shiftSegment(key) {
    const segments = /** @type {Segment[]} */ (this.#texts.get(key));
    const { item, text } = /** @type {Segment} */ (segments.shift());
    if (text !== undefined) {
      this.#textSegmentCount--;
      this.#ahead -= item.size;
    }
    if (segments.length === 0) this.#texts.delete(key);
  }

  /** Returns the first stored event that the replay has not matched. */
  #firstUnmatched() {
    const text = this.#firstUnmatchedText();
    const strict = this.#strict[0];
    return text && (!strict || text.offset < strict.offset) ? text : strict;
  }

  #firstUnmatchedText() {
    /** @type {Item | undefined} */
    let first;
    if (this.#textSegmentCount === 0) return first;
    for (const segments of this.#texts.values()) {
      for (const { item, text } of segments)
        if (text !== undefined && (!first || item.offset < first.offset)) first = item;
    }
    return first;
  }

  /**
   * Forgets the notices before a strict event.
   * @param {number} sequence
   */
  #dropNoticesBefore(sequence) {
    const kept = this.#notices.findIndex((notice) => notice.sequence >= sequence);
    this.#notices.splice(0, kept < 0 ? this.#notices.length : kept);
  }

  /**
   * Removes an equal stored notice before the next strict event, and reports whether there was one.
   * @param {string | undefined} notice the fingerprint from `noticeOf`
   */
  #takeNotice(notice) {
    const before = this.#strict[0]?.sequence ?? Infinity;
    const at = this.#notices.findIndex((stored) => stored.sequence < before && stored.notice === notice);
    if (at >= 0) this.#notices.splice(at, 1);
    return at >= 0;
  }

  /**
   * Returns the error for a replay that is too far ahead of the log, or behind it.
   * @param {Item} item
   */
  #tooFarApartError(item) {
    return diverged(
      this.#firstUnmatched() ?? item,
      item,
      "delta",
      "one of the two goes on for over 8 MiB before the other comes to this event",
    );
  }
}

/**
 * Returns the error for a replay whose event differs from a stored event in a field.
 * @param {Item} stored
 * @param {Item} sent
 * @param {string} field
 * @param {string} [hint]
 */
function diverged({ offset, event }, sent, field, hint) {
  const problem = { status: 409, code: "diverged", offset, stored: event, replayed: sent.event, field, hint };
  return new RunlogError(
    "diverged",
    `the second execution differs from the event at offset ${offset} in its ${field}${hint ? `: ${hint}` : ""}`,
    { problem },
  );
}
