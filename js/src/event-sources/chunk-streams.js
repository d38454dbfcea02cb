// AG-UI's *_CHUNK events have no START and END. The first chunk with an id opens a stream, later chunks may omit the
// id, and most other events close the stream. This module tracks those streams, for the alignment of a replay.
/** @import { Item } from "./alignment.js" */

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

/** The server keeps at most this many streams open. */
const maxOpen = 1024;

/**
 * Tracks the open streams of *_CHUNK events. The run's own agent and each subagent have at most one. So a chunk without
 * an id finds its stream.
 */
export class ChunkStreams {
  /** @type {{ type: string, subagent: string, key: string }[]} */
  open = [];

  /**
   * Updates the streams for the next event. It also sets in the item which text it belongs to, and which texts it ends.
   * @param {Item} item
   */
  update(item) {
    const { type, messageId, toolCallId } = item.event;
    if (type === "TEXT_MESSAGE_CHUNK") this.#chunk(item, "m", messageId);
    else if (type === "REASONING_MESSAGE_CHUNK") this.#chunk(item, "r", messageId);
    else if (type === "TOOL_CALL_CHUNK") this.#chunk(item, "t", toolCallId);
    else if (closesAll.has(type)) this.open = [];
    else if (!closesNothing.has(type) && closesOwnStream.test(type)) this.#close(item);
  }

  /**
   * Adds a chunk to its stream, or opens a new one.
   * @param {Item} item
   * @param {string} prefix
   * @param {unknown} id
   */
  #chunk(item, prefix, id) {
    const named = typeof id === "string" && id !== "";
    const stream = this.#find(item, prefix + id, named);
    if (stream) {
      item.key = stream.key;
      item.kind = "delta";
      return;
    }
    this.#close(item);
    if (!named) {
      item.hasNoStream = true; // it belongs to no stream
      return;
    }
    item.key = prefix + id;
    item.opens = true;
    item.bounds.push(item.key);
    if (this.open.length === maxOpen) this.open.shift();
    this.open.push({ type: item.event.type, subagent: item.subagent, key: item.key });
  }

  /**
   * Finds the open stream of a chunk: by its id, or else by its agent.
   * @param {Item} item
   * @param {string} key
   * @param {boolean} named
   */
  #find({ event: { type }, subagent }, key, named) {
    const streams = this.open.filter((stream) => stream.type === type);
    if (named) return streams.find((stream) => stream.key === key);
    const ofSameAgent = streams.find((stream) => stream.subagent === subagent);
    if (ofSameAgent) return ofSameAgent;
    // A chunk that names no subagent continues the only open stream of its type.
    return subagent === "" && streams.length === 1 ? streams[0] : undefined;
  }

  /**
   * Closes the stream of an event's agent.
   * @param {Item} item
   */
  #close(item) {
    const at = this.open.findIndex(({ subagent }) => subagent === item.subagent);
    if (at < 0) return;
    const [{ key }] = this.open.splice(at, 1);
    item.bounds.push(key);
    item.closes.push(key);
  }

  /** @param {string} key */
  has(key) {
    return this.open.some((stream) => stream.key === key);
  }
}
