// Tokens in words. The input tokens include the cached ones.
import { number } from "./text/format.js";

/** @import { Tokens } from "./types.d.ts" */

/**
 * Adds up token counts. Hosts write these fields, so a field can have any type.
 * @param {(Partial<Tokens> | undefined)[]} list
 * @returns {Required<Tokens>}
 */
export function sumOf(list) {
  const sum = (/** @type {keyof Tokens} */ name) =>
    list.reduce((total, tokens) => total + (typeof tokens?.[name] === "number" ? tokens[name] : 0), 0);
  return {
    inputTokens: sum("inputTokens"),
    outputTokens: sum("outputTokens"),
    cachedInputTokens: sum("cachedInputTokens"),
  };
}

/**
 * "1,000 input (400 cached) and 20 output tokens", or "" if there are none.
 * @param {(Partial<Tokens> | undefined)[]} list
 */
export function tokensInWords(list) {
  const { inputTokens: input, outputTokens: output, cachedInputTokens: cached } = sumOf(list);
  if (input + output === 0) return "";
  const cachedText = cached > 0 ? ` (${number(cached)} cached)` : "";
  return `${number(input)} input${cachedText} and ${number(output)} output tokens`;
}
