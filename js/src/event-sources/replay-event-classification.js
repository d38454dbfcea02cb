// After a takeover, an agent that returns events sends them all again, and alignment.js compares this replay with the
// log. How exactly an event must match depends on its kind. This file classifies the events of both sides.
//
// A *text* is the content of one message or the arguments of one tool call, and arrives in deltas. An event is a
// *bound* of a text if no delta of that text may move past it, such as the END of its message.
//
// A *chunk* is one of AG-UI's *_CHUNK events, which have no START and END. The chunks of one text are a *stream*: the
// first one opens it, and most other events close it (see chunk-event-tracking.js).
import { closesAll } from "./chunk-event-tracking.js";
/** @import { ChunkEventTracker } from "./chunk-event-tracking.js" */

const noticeTypes = new Set(["CUSTOM", "RAW"]);

/** An event of the log or of the replay, classified for the comparison, with the progress of that comparison. */
export class ParsedEvent {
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
  closedKeys = [];
  /** Whether this is a chunk that opens its stream. That is a strict event with a delta. */
  opens = false;
  /** Whether this is a chunk that belongs to no stream. */
  hasNoStream = false;
  // The comparison sets the next three fields: in unmatched-texts.js, alignment.js and unmatched-events.js.
  /** How many characters of the delta the log already has. */
  matchedChars = 0;
  /** The offset of a stored event. */
  offset = 0;
  /** The number of a stored strict event among all strict events. */
  sequence = 0;

  /**
   * @param {any} event
   * @param {ChunkEventTracker} streams the open streams of *_CHUNK events on the same side. The constructor updates
   *   them
   * @param {string} [json] only for an event of the replay
   */
  constructor(event, streams, json = "") {
    this.event = event;
    this.json = json;
    /** The subagent of the event, or "" for the run's own agent. */
    this.subagent = stringOrEmpty(event.subagentRunId);
    const deltaKey = textKeyOfDelta(event);
    if (noticeTypes.has(event.type)) {
      this.kind = "notice";
    } else if (deltaKey) {
      this.kind = "delta";
      this.key = deltaKey;
    } else {
      this.bounds = boundsOf(event);
    }
    /** Whether no delta at all can move past this event. */
    this.isBarrier = closesAll.has(event.type);
    // This sets `closedKeys`, `opens` and `hasNoStream`, and can add `bounds`. A chunk that continues its stream
    // becomes a delta here.
    streams.update(this);
    /** The delta. It is empty for other events. */
    this.text = this.kind === "delta" || this.opens ? stringOrEmpty(event.delta) : "";
    /** An estimate of the memory that the event needs, in characters. A delta has about 100 beside its text. */
    this.size = json.length || (this.kind === "strict" ? JSON.stringify(event).length : this.text.length + 100);
  }

  /** The event with only the text that the log lacks, as JSON. */
  get rest() {
    return this.matchedChars === 0
      ? this.json
      : JSON.stringify({ ...this.event, delta: this.text.slice(this.matchedChars) });
  }
}

/**
 * Returns the key of the text to which a delta belongs, or undefined for any other event.
 * @param {any} event
 */
function textKeyOfDelta(event) {
  const { type } = event;
  if (type === "TEXT_MESSAGE_CONTENT") return messageKey(event);
  if (type === "REASONING_MESSAGE_CONTENT") return reasoningKey(event);
  if (type === "TOOL_CALL_ARGS") return toolCallKey(event);
  if (type === "THINKING_TEXT_MESSAGE_CONTENT") return thinkingKey;
  return undefined;
}

/**
 * Returns the keys of the texts that begin or end at an event.
 * @param {any} event
 */
function boundsOf(event) {
  const { type } = event;
  if (/^TEXT_MESSAGE_(START|END)$/.test(type)) return [messageKey(event)];
  if (/^REASONING_MESSAGE_(START|END)$/.test(type)) return [reasoningKey(event)];
  if (/^(TOOL_CALL_RESULT|ACTIVITY_(SNAPSHOT|DELTA))$/.test(type)) return [messageKey(event), reasoningKey(event)];
  if (/^TOOL_CALL_(START|END)$/.test(type)) return [toolCallKey(event)];
  if (/^THINKING_TEXT_MESSAGE_(START|END)$/.test(type)) return [thinkingKey];
  return [];
}

// A message and its reasoning can have the same id and be open at the same time, so the keys have a prefix.
const messageKey = (/** @type {any} */ event) => "m" + stringOrEmpty(event.messageId);
const reasoningKey = (/** @type {any} */ event) => "r" + stringOrEmpty(event.messageId);
const toolCallKey = (/** @type {any} */ event) => "t" + stringOrEmpty(event.toolCallId);
const thinkingKey = "thinking";

const stringOrEmpty = (/** @type {unknown} */ value) => (typeof value === "string" ? value : "");
