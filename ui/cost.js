// Costs in words. A cost is an estimate from the node's prices, and it lacks the models that have no price.
import { html } from "./libraries/lit-html/lit-html.js";
import { number } from "./text/format.js";
import { stripControls } from "./text/safe-html.js";

/** @import { Cost } from "./types.d.ts" */

/** How many models without a price a text names. */
const maxNames = 10;

const currency = /** @type {const} */ ({ style: "currency", currency: "USD" });
const cents = new Intl.NumberFormat("en", currency);
const twoDigits = new Intl.NumberFormat("en", { ...currency, maximumSignificantDigits: 2 });

/**
 * "$12.50". An amount below a cent keeps two digits, so that it does not look free: "$0.0042".
 * @param {number} usd
 */
export const dollars = (usd) => (usd > 0 && usd < 0.01 ? twoDigits : cents).format(usd);

/**
 * "$12.50". An incomplete cost is "≥ $12.50", or "unknown" if none of its tokens has a price.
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
export function gapsOf({ unpricedModels = [], unmeteredModels = [] }) {
  const gaps = [];
  if (unpricedModels.length > 0) gaps.push(`no price for ${listOf(unpricedModels)}`);
  if (unmeteredModels.length > 0) gaps.push(`no token count for some replies of ${listOf(unmeteredModels)}`);
  return gaps.join(", and ") || "no price for some tokens";
}

/** @param {string[]} models */
function listOf(models) {
  const names = models.slice(0, maxNames).map((name) => stripControls(name) || "a model without a name");
  const more = models.length - names.length;
  return `${names.join(", ")}${more > 0 ? ` and ${number(more)} more` : ""}`;
}

/**
 * A cost with the models that it lacks: "≥ $12.50 (no price for openai/my-model)".
 * @param {Cost} cost
 */
export const costWithGaps = (cost) => costInWords(cost) + (cost.complete ? "" : ` (${gapsOf(cost)})`);

/**
 * A cost for a cell. An incomplete one stands out, and its tooltip names the models.
 * @param {Cost} cost
 */
export const costAmount = (cost) =>
  cost.complete
    ? costInWords(cost)
    : html`<span class="warn" title="Incomplete: ${gapsOf(cost)}">${costInWords(cost)}</span>`;
