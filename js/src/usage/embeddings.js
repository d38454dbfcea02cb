// Counts a request for embeddings in OpenAI's form that the durable fetch sends inside a step. It gets no step of its
// own, because its vectors are large, and the step around it stores what the program needs.
import { tryParseJson } from "../json.js";
import { sharedByCopies } from "../platform/process-state.js";
import { entryOf, modelsIn } from "./entries.js";
/** @import { Json } from "../types.js" */
/** @import { AttemptUsage } from "./attempt-usage.js" */

/**
 * The tokens of each counted request. The AI SDK reports its own requests afterwards, and they must count once.
 * @type {WeakMap<object, unknown[]>}
 */
const countedTokens = sharedByCopies("countedEmbeddings", new WeakMap());

/**
 * Sends the request, and returns its response unread.
 * @param {AttemptUsage} usage of the step
 * @param {unknown} body of the request
 * @param {() => Promise<Response>} send
 */
export async function countEmbeddings(usage, body, send) {
  const requested = { provider: "openai", model: typeof body === "string" ? tryParseJson(body)?.model : undefined };
  let entry = entryOf(requested, {});
  const add = (/** @type {Json} */ { model, usage: counts }) => {
    entry = entryOf(requested, { model, inputTokens: counts?.prompt_tokens ?? counts?.total_tokens, outputTokens: 0 });
  };
  const meter = usage.begin({ add, hasCounts: false, entries: () => [entry] });
  try {
    const response = await send();
    if (!response.ok) {
      meter.reject(response.status);
      return response;
    }
    meter.add(tryParseJson(await response.clone().text()) ?? {});
    meter.finish();
    const inputTokens = /** @type {number | undefined} */ (entry.inputTokens);
    usage.noteHooked({ operation: "embeddings", models: modelsIn(entry), inputTokens, outputTokens: 0 });
    const counted = countedTokens.get(usage) ?? [];
    counted.push(inputTokens);
    countedTokens.set(usage, counted);
    return response;
  } finally {
    meter.cut(); // only a call that has not ended
  }
}

/**
 * Reports whether `countEmbeddings` has counted a request with these tokens. Each request matches once.
 * @param {object} usage of the step
 * @param {unknown} tokens
 */
export function takeCountedEmbeddings(usage, tokens) {
  const counted = countedTokens.get(usage) ?? [];
  const at = counted.indexOf(tokens);
  return at >= 0 && counted.splice(at, 1).length > 0;
}
