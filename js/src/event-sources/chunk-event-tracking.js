// AG-UI's *_CHUNK events have no START and END. The first chunk with an id opens a stream, later chunks may omit the
// id, and most other events close the stream.
//
// After a takeover, alignment.js compares the texts that an agent sends again with the stored texts. For that, it must
// know to which text each chunk belongs, and where that text ends. This file tracks the open streams, and writes the
// findings into the `ParsedEvent` that wraps each event. A text's `key` is "m" (message), "r" (reasoning) or "t" (tool
// call), followed by its id. Its `bounds` are the keys of the texts that begin or end at its event.
/** @import { ParsedEvent } from "./replay-event-classification.js" */

/** The types that leave the chunk stream of their agent open. */
const closesNothing = new Set([
  "RAW",
  "CUSTOM",
  "ACTIVITY_SNAPSHOT",
  "ACTIVITY_DELTA",
  "REASONING_ENCRYPTED_VALUE",
  "SUBAGENT_STARTED",
]);
/** The types that close the chunk streams of all agents. */
export const closesAll = new Set(["RUN_STARTED", "RUN_FINISHED", "RUN_ERROR", "MESSAGES_SNAPSHOT"]);
/** The types that close the chunk stream of their agent. Unknown types close nothing. */
const closesOwnStream =
  /^(TEXT_MESSAGE|TOOL_CALL|REASONING(_MESSAGE)?|THINKING(_TEXT_MESSAGE)?|STATE|STEP|SUBAGENT)_(START|CONTENT|ARGS|END|RESULT|SNAPSHOT|DELTA|STARTED|FINISHED|ERROR)$/;

/** The server keeps at most this many streams open, and this file does the same. */
const maxOpen = 1024;

/**
 * Tracks the open streams of *_CHUNK events. The run's own agent and each subagent have at most one. So a chunk without
 * an id finds its stream.
 *
 * For example, three events of one agent give these results. A chunk that continues a stream is a `delta`, which a
 * replay may divide differently. One that opens a stream is `strict`: a replay must have it in the same position.
 * `strict` is the default of a `ParsedEvent`. `closedKeys` is the part of `bounds` whose streams end at the event.
 *
 *   event                            kind     key   bounds   closes
 *   TEXT_MESSAGE_CHUNK with id 1     strict   m1    m1
 *   TEXT_MESSAGE_CHUNK without id    delta    m1
 *   TOOL_CALL_CHUNK with id 2        strict   t2    m1, t2   m1
 */
export class ChunkEventTracker {
  /** @type {{ type: string, subagent: string, key: string }[]} */
  open = [];

  /**
   * Updates the streams for the next event. It also sets in `parsed` which text it belongs to, and which texts it ends.
   * @param {ParsedEvent} parsed
   */
  update(parsed) {
    const { type, messageId, toolCallId } = parsed.event;
    if (type === "TEXT_MESSAGE_CHUNK") this.#addChunk(parsed, "m", messageId);
    else if (type === "REASONING_MESSAGE_CHUNK") this.#addChunk(parsed, "r", messageId);
    else if (type === "TOOL_CALL_CHUNK") this.#addChunk(parsed, "t", toolCallId);
    else if (closesAll.has(type)) this.open = [];
    else if (!closesNothing.has(type) && closesOwnStream.test(type)) this.#close(parsed);
  }

  /**
   * Adds a chunk to its stream, or opens a new one.
   * @param {ParsedEvent} parsed
   * @param {string} prefix
   * @param {unknown} id
   */
  #addChunk(parsed, prefix, id) {
    const hasId = typeof id === "string" && id !== "";
    const stream = this.#find(parsed, prefix + id, hasId);
    if (stream) {
      parsed.key = stream.key;
      parsed.kind = "delta";
      return;
    }
    this.#close(parsed);
    if (!hasId) {
      parsed.hasNoStream = true; // the chunk belongs to no text, so a replay compares all its fields
      return;
    }
    parsed.key = prefix + id;
    parsed.opens = true;
    parsed.bounds.push(parsed.key);
    if (this.open.length === maxOpen) this.open.shift();
    this.open.push({ type: parsed.event.type, subagent: parsed.subagent, key: parsed.key });
  }

  /**
   * Finds the open stream of a chunk: by its id, or else by its agent.
   * @param {ParsedEvent} parsed
   * @param {string} key
   * @param {boolean} hasId
   */
  #find({ event: { type }, subagent }, key, hasId) {
    const streams = this.open.filter((stream) => stream.type === type);
    if (hasId) return streams.find((stream) => stream.key === key);
    const ofSameAgent = streams.find((stream) => stream.subagent === subagent);
    if (ofSameAgent) return ofSameAgent;
    // A chunk that names no subagent continues the only open stream of its type.
    return subagent === "" && streams.length === 1 ? streams[0] : undefined;
  }

  /**
   * Closes the stream of an event's agent.
   * @param {ParsedEvent} parsed
   */
  #close(parsed) {
    const at = this.open.findIndex(({ subagent }) => subagent === parsed.subagent);
    if (at < 0) return;
    const [{ key }] = this.open.splice(at, 1);
    parsed.bounds.push(key);
    parsed.closedKeys.push(key);
  }

  /**
   * Reports whether a text has an open stream.
   * @param {string} key
   */
  has(key) {
    return this.open.some((stream) => stream.key === key);
  }
}
