// Turns events into JSON, and divides them into appends that stay within the limits of nodes and proxies.
import { RunlogError } from "../errors.js";

/** Limits of one append: a node takes 1,000 events, and proxies often take at most 1 MB. */
const maxBatchEvents = 1000;
const maxBatchBytes = 900_000;
/** The largest append that a node takes: a tool result of 16 MiB with 3 KiB for its ids, and 1 MiB beside it. */
const maxEventBytes = (16 << 20) + (3 << 10);
const maxOtherEventsBytes = 1 << 20;
/** A character of a JavaScript string has at most this many bytes in UTF-8. */
const maxBytesPerChar = 3;

/**
 * Returns an event as JSON. Callers do this at once, because an agent may modify an event after it has sent it.
 * @param {any} event
 * @returns {string}
 */
export function serializeEvent(event) {
  const text = JSON.stringify(event);
  if (typeof event !== "object" || event === null || typeof event.type !== "string") {
    throw new TypeError(`the source sent ${text?.slice(0, 100)}, which is not an AG-UI event`);
  }
  return text;
}

/**
 * Divides events into appends that a node accepts.
 * @param {string[]} events
 * @returns {Generator<string[], void, void>}
 */
export function* splitIntoBatches(events) {
  /** @type {string[]} */
  let batch = [];
  let bytes = 0;
  for (const event of events) {
    const size = bytesOf(event);
    if (batch.length === maxBatchEvents || (batch.length > 0 && bytes + size > maxBatchBytes)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(event);
    bytes += size + 1; // with the comma
  }
  if (batch.length > 0) yield batch;
}

/**
 * Checks that events fit into one append, and returns them. It throws if no node would accept them. A node may close
 * the connection before it has read so much, and then its response would be lost.
 * @param {string[]} events
 */
export function checkOneAppend(events) {
  const tooLarge = (/** @type {string} */ what) =>
    new RunlogError("too_large", `the events of a step must fit into one append, but ${what}`);
  if (events.length > maxBatchEvents)
    throw tooLarge(`there are ${events.length} of them, and the limit is ${maxBatchEvents}`);
  const chars = events.reduce((sum, event) => sum + event.length, 0);
  // Most appends are so small that they fit in any case. Those need not be encoded to count their bytes.
  if (maxBytesPerChar * chars <= maxOtherEventsBytes) return events;
  const [largest, ...others] = events.map((event) => new TextEncoder().encode(event).length).sort((a, b) => b - a);
  if (largest > maxEventBytes) throw tooLarge(`one has ${largest} bytes of JSON, and the limit is 16 MiB`);
  if (others.reduce((sum, bytes) => sum + bytes, 0) > maxOtherEventsBytes)
    throw tooLarge("those beside the largest one have more than 1 MiB");
  return events;
}

/**
 * Returns the size of a text in UTF-8. For a short text, a cheap upper bound is enough.
 * @param {string} text
 */
const bytesOf = (text) => (text.length < 1000 ? maxBytesPerChar * text.length : new TextEncoder().encode(text).length);
