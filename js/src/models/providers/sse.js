// Reads and writes the server-sent events in which model providers stream their replies. A frame is the parsed JSON of
// one event. The reader is lenient, because some servers report errors outside the standard form.
import { isObject } from "../../json.js";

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
  for await (const { name, data } of eventsOf(body)) {
    if (data.trim() === done) return yield done; // the last frame
    if (data.trim() === "" || name === "ping") continue;
    const frame = JSON.parse(data);
    // An event with the name "error" becomes `{ error }`, unless it has that form already.
    if (name === "error" && !frame?.error) yield { error: frame };
    else if (isObject(frame)) yield frame;
  }
}

/**
 * Yields the events of a stream, and also JSON that stands outside events. Gemini ends a stream with an error in this
 * way.
 * @param {ReadableStream<Uint8Array>} body
 */
async function* eventsOf(body) {
  let name = "";
  let data = /** @type {string[]} */ ([]);
  // The lines of JSON that have no `data:` before them.
  let bare = /** @type {string[]} */ ([]);
  for await (const line of linesOf(body)) {
    if (line === "") {
      if (data.length + bare.length > 0) yield { name, data: (data.length > 0 ? data : bare).join("\n") };
      name = "";
      data = [];
      bare = [];
    } else if (line.startsWith("data:")) {
      data.push(line.slice("data:".length));
    } else if (line.startsWith("event:")) {
      name = line.slice("event:".length).trim();
    } else if (line.startsWith("error:")) {
      // Older versions of llama.cpp send this.
      name = "error";
      data = [line.slice("error:".length)];
    } else if (bare.length > 0 || line.startsWith("{")) {
      bare.push(line);
    }
  }
}

/**
 * Yields the lines of a stream. It adds an empty line, because the SDKs accept a last event without one.
 * @param {ReadableStream<Uint8Array>} body
 */
async function* linesOf(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let line = "";
  let afterReturn = false;
  try {
    for (;;) {
      const next = await reader.read();
      if (next.done) break;
      const text = decoder.decode(next.value, { stream: true });
      if (text === "") continue;
      // If a "\r\n" is split over two reads, its "\n" must not end another line.
      const unread = afterReturn && text[0] === "\n" ? text.slice(1) : text;
      const [first, ...others] = unread.split(/\r\n|\r|\n/);
      afterReturn = text.endsWith("\r");
      line += first;
      // Each further piece follows a line break, which completes the line before it.
      for (const other of others) {
        yield line;
        line = other;
      }
    }
    yield* [line, ""];
  } finally {
    reader.cancel().catch(() => {});
  }
}
