// Reads a stream of bytes as text.

/**
 * @typedef {{ getReader(): { read(): Promise<{ done: boolean, value?: Uint8Array }>, cancel(): Promise<void> } }} Bytes
 */

/**
 * Yields the text of each chunk of a stream. React Native has no `TextDecoderStream`.
 * @param {Bytes} body
 * @returns {AsyncGenerator<string, void, void>}
 */
export async function* textChunks(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield decoder.decode(value, { stream: true });
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}

/**
 * For each chunk of NDJSON, yields the lines that end in it. These can be none. A last line without a line break is
 * dropped.
 * @param {Bytes} body
 * @returns {AsyncGenerator<string[], void, void>}
 */
export async function* lineGroups(body) {
  let unfinished = "";
  for await (const text of textChunks(body)) {
    const lines = text.split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = /** @type {string} */ (lines.pop());
    yield lines;
  }
}
