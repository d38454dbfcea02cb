// The step of a model call stores the chunks that TanStack's adapter has sent, so that a new host can replay them. To
// save space, deltas that follow each other are stored as one chunk. This file joins them, and splits them again:
//
//   sent     { delta: "Hel" }, { delta: "lo" }
//   stored   { delta: "Hello", lengths: [3, 2] }

/**
 * Adds a chunk to the result of a step. Deltas that follow each other become one, with the `lengths` of the parts.
 * @param {any[]} chunks
 * @param {any} sent
 */
export function recordChunk(chunks, sent) {
  const { rawEvent: _, ...chunk } = sent; // `rawEvent`, the provider's original event, is not stored
  const last = chunks.at(-1);
  const continues =
    typeof chunk.delta === "string" &&
    last?.type === chunk.type &&
    /_(CONTENT|ARGS)$/.test(chunk.type) &&
    last.messageId === chunk.messageId &&
    last.toolCallId === chunk.toolCallId;
  if (!continues) {
    chunks.push(chunk);
    return;
  }
  const { lengths = [last.delta.length] } = last;
  lengths.push(chunk.delta.length);
  chunks[chunks.length - 1] = { ...chunk, delta: last.delta + chunk.delta, lengths };
}

/**
 * Splits a stored chunk into its original deltas again, because middleware can depend on where a text was split.
 * @param {any} stored
 * @returns {any[]}
 */
export function splitDeltas(stored) {
  // The first chunk also has the fields about the prompt's attachments, which `chat` must not get.
  const { lengths, textOnly: _, attachments: __, promptFor: ___, ...chunk } = stored;
  if (!lengths) return [chunk];
  const chunks = [];
  let start = 0;
  for (const length of lengths) {
    chunks.push({ ...chunk, delta: chunk.delta.slice(start, start + length) });
    start += length;
  }
  return chunks;
}
