// Costs in words. A cost is an estimate from the node's prices, and it says what it lacks.
import { html } from "./libraries/lit-html/lit-html.js";
import { gapsInWords } from "./usage-gaps.js";

/** @import { Cost } from "./types.d.ts" */

const currency = /** @type {const} */ ({ style: "currency", currency: "USD" });
const cents = new Intl.NumberFormat("en", currency);
const twoDigits = new Intl.NumberFormat("en", { ...currency, maximumSignificantDigits: 2 });

/**
 * "$12.50". An amount below a cent keeps two digits, so that it does not look free: "$0.0042".
 * @param {number} usd
 */
export const dollars = (usd) => (usd > 0 && usd < 0.01 ? twoDigits : cents).format(usd);

/**
 * "$12.50". An incomplete cost is "≥ $12.50", or "unknown" if no part of it is known.
 * @param {Cost} cost
 */
export function costInWords({ usd, complete }) {
  if (complete) return dollars(usd);
  return usd > 0 ? `≥ ${dollars(usd)}` : "unknown";
}

/**
 * Says what an incomplete cost lacks: "no price for openai/my-model".
 * @param {Cost} cost
 */
export const gapsOf = ({ gaps }) => gapsInWords(gaps) || "no price for some tokens";

/**
 * A cost with what it lacks: "≥ $12.50 (no price for openai/my-model)".
 * @param {Cost} cost
 */
export const costWithGaps = (cost) => costInWords(cost) + (cost.complete ? "" : ` (${gapsOf(cost)})`);

/**
 * A cost for a cell. An incomplete one stands out, and its tooltip says what it lacks.
 * @param {Cost} cost
 */
export const costAmount = (cost) =>
  cost.complete
    ? costInWords(cost)
    : html`<span class="warn" title="Incomplete: ${gapsOf(cost)}">${costInWords(cost)}</span>`;
