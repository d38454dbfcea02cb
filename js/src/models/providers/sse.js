// Reads and writes the server-sent events in which model providers stream their replies. A frame is the parsed JSON of
// one event. The reader is lenient, because some servers report errors outside the standard form.
import { createParser } from "eventsource-parser";
import { isObject, tryParseJson } from "../../json.js";
import { textChunks } from "../../platform/text-streams.js";

/** The last frame of a stream of Chat Completions. */
export const done = "[DONE]";

/**
 * Returns the text of an event without a name.
 * @param {unknown} frame
 */
export const dataEvent = (frame) => `data: ${frame === done ? done : JSON.stringify(frame)}\n\n`;

/**
 * Returns the text of an event whose name is the type of its frame.
 * @param {Record<string, any>} frame
 */
export const namedEvent = (frame) => (frame.type ? `event: ${frame.type}\n` : "") + dataEvent(frame);

/**
 * Yields the JSON objects of a stream, and `done` if it ends with that. It throws if an event has no JSON.
 * @param {ReadableStream<Uint8Array>} body
 * @returns {AsyncGenerator<Record<string, any> | typeof done, void, void>}
 */
export async function* framesOf(body) {
  for await (const { event, data } of eventsOf(body)) {
    const name = event?.trim();
    if (data.trim() === done) return yield done; // the last frame
    if (data.trim() === "" || name === "ping") continue;
    const frame = JSON.parse(data);
    // An event with the name "error" becomes `{ error }`, unless it has that form already.
    if (name === "error" && !frame?.error) yield { error: frame };
    else if (isObject(frame)) yield frame;
  }
}

/**
 * Yields the events of a stream, and the errors that stand outside events.
 * @param {ReadableStream<Uint8Array>} body
 */
async function* eventsOf(body) {
  /** @type {import("eventsource-parser").EventSourceMessage[]} */
  const events = [];
  /**
   * The lines of JSON that have no `data:` before them. Gemini ends a stream with an error in this way.
   * @type {string[]}
   */
  const bare = [];
  const parser = createParser({
    onEvent: (event) => events.push(event),
    onError({ field, value = "", line = "" }) {
      // Older versions of llama.cpp send the field `error`.
      if (field === "error") events.push({ event: "error", data: value });
      else if (bare.length > 0 || line.startsWith("{")) addBare(line);
    },
  });
  /** @param {string} line */
  function addBare(line) {
    bare.push(line);
    // The parser does not report the empty line after them, and the connection can stay open.
    if (line.trimEnd().endsWith("}") && tryParseJson(bare.join("\n"))) events.push({ data: bare.splice(0).join("\n") });
  }

  // The parser gets only whole lines. It silently drops a line outside the standard form that arrives in parts.
  let unfinished = "";
  for await (const text of textChunks(body)) {
    const end = Math.max(text.lastIndexOf("\n"), text.lastIndexOf("\r")) + 1;
    if (end > 0) {
      parser.feed(unfinished + text.slice(0, end));
      unfinished = "";
    }
    unfinished += text.slice(end);
    yield* events.splice(0);
  }
  parser.feed(`${unfinished}\n\n`); // the SDKs accept a last event without an empty line
  yield* events;
  if (bare.length > 0) yield { data: bare.join("\n") };
}
