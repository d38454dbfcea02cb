// A model of the AI SDK reports its token counts in the `finish` part of its stream, which can follow an error.

/** How long a stream is read after an error, to get the tokens of the failed reply. */
const finishAfterErrorMs = 250;

/**
 * Returns the part with which a provider reports the tokens of a failed reply, if it comes soon.
 * @param {ReadableStreamDefaultReader} reader
 */
export async function finishAfterError(reader) {
  const timer = setTimeout(() => reader.cancel().catch(() => {}), finishAfterErrorMs);
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return undefined;
      if (value.type === "finish") return value;
    }
  } catch {
    // Ignore it: the caller throws the provider's first error.
  } finally {
    clearTimeout(timer);
  }
}
