// Tokens in words. The input tokens include the cached ones. A sum that lacks tokens begins with "≥".
import { html } from "./libraries/lit-html/lit-html.js";
import { number } from "./text/format.js";
import { gapsInWords, tokenGaps } from "./usage-gaps.js";

/** @import { Cost, Tokens, TokenSum } from "./types.d.ts" */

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

/**
 * `tokensInWords` for a sum that can lack tokens: "≥ 1,000 input and 20 output tokens", or "unknown tokens".
 * @param {(Partial<Tokens> | undefined)[]} list
 * @param {boolean | undefined} isIncomplete
 */
export function markedTokens(list, isIncomplete) {
  const words = tokensInWords(list);
  if (!isIncomplete) return words;
  return words ? `≥ ${words}` : "unknown tokens";
}

/**
 * Says what an incomplete sum lacks: "no token count for some replies of openai/my-model".
 * @param {Pick<TokenSum, "gaps"> | undefined} sum
 */
export const missingTokens = (sum) => gapsInWords(tokenGaps(sum?.gaps)) || "no count for some tokens";

/**
 * The tokens of a row of the statistics. Such a row has its gaps only in its cost.
 * @param {{tokensIncomplete?: boolean, cost?: Cost}} row
 * @param {string} text the number
 * @param {Pick<TokenSum, "gaps"> | undefined} [sum] has the gaps
 */
export const tokenAmount = (row, text, sum = row.cost) =>
  row.tokensIncomplete ? html`<span class="warn" title="Incomplete: ${missingTokens(sum)}">≥ ${text}</span>` : text;
