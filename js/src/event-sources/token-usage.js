// An agent that returns events may send a RUN_FINISHED after each model call, but the log stores only one terminal
// event. This file adds up the token usage of all those events, in the format of AG-UI.
import { usageByModel } from "../records/terminal-event.js";

/**
 * Returns the `usage` of an event as a list. TanStack AI yields one object with its own names instead.
 * @param {any} usage
 * @returns {import("../records/terminal-event.js").Usage[]}
 */
export function countsOf(usage) {
  if (!isTanstack(usage)) return usage ?? [];
  const { cachedTokens, cacheWriteTokens } = usage.promptTokensDetails ?? {};
  // `promptTokens` should include those of the cache. Some versions of TanStack's adapter for Anthropic leave them out.
  // That is certain only if they are more than `promptTokens`.
  const ofCache = (cachedTokens ?? 0) + (cacheWriteTokens ?? 0);
  const leftOut = ofCache > usage.promptTokens ? ofCache : 0;
  return [
    {
      inputTokens: usage.promptTokens + leftOut,
      outputTokens: usage.completionTokens,
      totalTokens: usage.totalTokens && usage.totalTokens + leftOut,
      reasoningTokens: usage.completionTokensDetails?.reasoningTokens,
      cachedInputTokens: cachedTokens,
      cacheWriteInputTokens: cacheWriteTokens,
    },
  ];
}

/** @param {any} usage */
const isTanstack = (usage) => typeof usage?.promptTokens === "number";

/**
 * Returns the RUN_FINISHED or RUN_ERROR that ends one model call, with the usage of the earlier calls added.
 * @param {any} previousEnd what this function has returned for the previous call
 * @param {any} end
 */
export function withAllUsage(previousEnd, end) {
  const counts = countsOf(end.usage);
  // `usage` comes from the agent, so it need not be a list. Only lists are added up.
  if (Array.isArray(previousEnd?.usage) && Array.isArray(counts))
    return { ...end, usage: usageByModel([...previousEnd.usage, ...counts]) };
  return isTanstack(end.usage) ? { ...end, usage: counts } : end;
}
