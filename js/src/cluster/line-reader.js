/**
 * @typedef {{ getReader(): { read(): Promise<{ done: boolean, value?: Uint8Array }>, cancel(): Promise<void> } }} Bytes
 */

/**
 * Yields the lines that each piece of a stream ends, which can be none. A last line without an end is dropped.
 * @param {Bytes} body
 * @returns {AsyncGenerator<string[], void, void>}
 */
export async function* lineGroups(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  /**
   * The parts of the current line. A line may have 16 MiB and come in many pieces.
   * @type {string[]}
   */
  const parts = [];
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      const pieces = decoder.decode(value, { stream: true }).split("\n");
      const rest = /** @type {string} */ (pieces.pop());
      if (pieces.length > 0) pieces[0] = parts.splice(0).join("") + pieces[0];
      parts.push(rest);
      yield pieces;
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}
