// When a new host replays a model call of the AI SDK, it reads the reply from the step record that reply-recorder.js
// has written. This file turns that record back into the stream parts that the provider has sent.
import { withTexts } from "../../records/text-deduplication.js";
/** @import { Recorded } from "./reply-recorder.js" */

/**
 * Restores a reply from its step record. The record omits what the step's events contain already: it has references
 * instead of the texts, which `withTexts` resolves, and no content for files and tool results.
 * @param {Recorded} stored
 * @param {any[]} events what the step has emitted
 * @returns {Recorded}
 */
export function restoreReply(stored, events) {
  /** @type {Recorded} */
  const recorded = withTexts(stored, events);
  return { ...recorded, parts: recorded.parts?.map((part) => restoredPart(part, events)) };
}

/**
 * Restores one stream part. The content of a file or a tool result is stored only in an event, and the part has the
 * index of that event. In place of the content, it has the name of the content's format:
 *   - A tool result has "text" or "json" in `result`.
 *   - A file has "url" or "data" in `data`, or nothing if the provider has sent it without such a tag.
 * @param {any} storedPart
 * @param {any[]} events
 */
function restoredPart({ event: eventIndex, ...part }, events) {
  // JSON has turned the Date into a string.
  if (part.timestamp) return { ...part, timestamp: new Date(part.timestamp) };
  if (eventIndex === undefined) return part;
  const { content } = events[eventIndex];
  if (part.type === "tool-result") return { ...part, result: part.result === "text" ? content : JSON.parse(content) };
  if (part.data === "url") return { ...part, data: { type: "url", url: new URL(content.url) } };
  // The event has the file as a data URL.
  const base64 = content.url.slice(content.url.lastIndexOf(",") + 1);
  return { ...part, data: part.data === "data" ? { type: "data", data: base64 } : base64 };
}
