// When a new host replays a model call of the AI SDK, it reads the reply from the step record that reply-recorder.js
// has written. This file turns that record back into the stream parts that the provider has sent.
import { withTexts } from "../records/text-deduplication.js";
/** @import { Recorded } from "./reply-recorder.js" */

/**
 * @param {Recorded} stored
 * @param {any[]} events what the step has emitted
 * @returns {Recorded}
 */
export function recall(stored, events) {
  /** @type {Recorded} */
  const recorded = withTexts(stored, events);
  return { ...recorded, parts: recorded.parts?.map((part) => restoredPart(part, events)) };
}

/**
 * The content of a file or a tool result is stored only in an event. Its part has the index of that event, and the name
 * of the content's format in `result` or `data`.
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
  const base64 = content.url.slice(content.url.lastIndexOf(",") + 1);
  return { ...part, data: part.data === "data" ? { type: "data", data: base64 } : base64 };
}
