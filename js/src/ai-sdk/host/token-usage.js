// A model of the AI SDK reports its token counts in the `finish` part of its stream. This file converts them into the
// usage of an AG-UI run, and gets them for a failed reply, too.

/** How long a stream is read after an error, to get the tokens of the failed reply. */
const finishAfterErrorMs = 250;

/**
 * Returns the tokens of a call as AG-UI counts them. A model whose `specificationVersion` is "v2" reports plain
 * numbers. Newer ones report objects, such as `{ total, cacheRead }`.
 * @param {any} model
 * @param {any} [usage]
 */
export function usageOf({ provider, modelId }, usage) {
  const { inputTokens: input, outputTokens: output, reasoningTokens, cachedInputTokens } = usage ?? {};
  const inputTokens = typeof input === "number" ? input : input?.total;
  const outputTokens = typeof output === "number" ? output : output?.total;
  const hasTokens = (inputTokens ?? outputTokens) !== undefined;
  return {
    provider,
    model: modelId,
    inputTokens,
    outputTokens,
    totalTokens: hasTokens ? (inputTokens ?? 0) + (outputTokens ?? 0) : undefined,
    reasoningTokens: output?.reasoning ?? reasoningTokens,
    cachedInputTokens: input?.cacheRead ?? cachedInputTokens,
    cacheWriteInputTokens: input?.cacheWrite,
  };
}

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
