// Splits a stream of bytes into lines, for server-sent events and NDJSON.

/**
 * @typedef {{ getReader(): { read(): Promise<{ done: boolean, value?: Uint8Array }>, cancel(): Promise<void> } }} Bytes
 */

/**
 * For each chunk of a stream, yields the lines that end in it. These can be none. A last line without a line break is
 * dropped.
 * @param {Bytes} body
 * @returns {AsyncGenerator<string[], void, void>}
 */
export async function* lineGroups(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  /**
   * The parts of the current line. A line may have 16 MiB and come in many chunks.
   * @type {string[]}
   */
  const parts = [];
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      const pieces = decoder.decode(value, { stream: true }).split("\n");
      // The last piece has no line break yet, so it waits. The first piece completes the line that has waited so far.
      const rest = /** @type {string} */ (pieces.pop());
      if (pieces.length > 0) pieces[0] = parts.splice(0).join("") + pieces[0];
      parts.push(rest);
      yield pieces;
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}
