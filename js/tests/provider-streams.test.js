// Streams of model providers that leave the standard form of server-sent events.
import assert from "node:assert/strict";
import { it } from "node:test";
import { framesOf } from "../src/models/providers/sse.js";

const error = { error: { code: 503, message: "overloaded" } };

/**
 * Returns a stream that has one chunk for each byte of a text.
 * @param {string} text
 * @param {{ staysOpen: boolean }} options
 */
const streamOf = (text, { staysOpen }) =>
  new ReadableStream({
    start(controller) {
      for (const byte of new TextEncoder().encode(text)) controller.enqueue(Uint8Array.of(byte));
      if (!staysOpen) controller.close();
    },
  });

for (const [name, text] of Object.entries({
  "JSON outside an event": JSON.stringify(error),
  "several lines of JSON outside an event": JSON.stringify(error, null, 2),
  "the field error": `error: ${JSON.stringify(error.error)}`,
  "an event with the name error": `event: error \ndata: ${JSON.stringify(error.error)}`,
}))
  for (const lineBreak of ["\n", "\r\n"])
    for (const staysOpen of [true, false])
      it(`reads ${name}, with ${JSON.stringify({ lineBreak, staysOpen })}`, async () => {
        const whole = `data: {"text":"ä"}\n\n${text}${staysOpen ? "\n\n" : ""}`.replaceAll("\n", lineBreak);
        const frames = framesOf(streamOf(whole, { staysOpen }));
        assert.deepEqual([(await frames.next()).value, (await frames.next()).value], [{ text: "ä" }, error]);
      });
