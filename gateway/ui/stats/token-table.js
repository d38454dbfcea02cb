// The table of tokens in the statistics, with a row for each model.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { costAmount } from "../cost.js";
import { number } from "../text/format.js";
import { tokenAmount } from "../token-counts.js";
import { highest, legend, stackedBar } from "./charts.js";
import { tokenCount, tokenParts } from "./subtotal.js";

/** @import { Gap, Stats, UsageStats } from "../types.d.ts" */

const pricesLink = html`<a href="/docs/reference/api.md#prices">How the cost is estimated</a>.`;

/** @param {Stats} stats */
export function tokenTable({ usage, tokens }) {
  if (usage.length === 0)
    return html`<h2>Tokens</h2><p
      class="dim">No run has reported tokens. A host reports them as <code>usage</code> in RUN_FINISHED, in RUN_ERROR, or with a step.</p>`;
  const most = highest(usage, tokenCount);
  const columns = { cached: usage.some((u) => u.cachedInputTokens), cost: usage.some((u) => u.cost) };
  const cachedHead = columns.cached
    ? html`<th scope="col" class="number" title="A part of the input">Cached</th>`
    : nothing;
  const costHeads = columns.cost
    ? html`<th scope="col" class="number">Cost</th><th scope="col" class="price">Price of</th>`
    : nothing;
  const rows = usage
    .toSorted((a, b) => tokenCount(b) - tokenCount(a))
    .map((u) => modelRow(u, most, columns, tokens?.gaps));
  const kinds = [...(columns.cached ? ["cached"] : []), "input", "output"];
  const hint = html`Start the nodes with <code>--prices FILE</code> to see what these tokens cost.`;
  return html`<div class="caption"><h2>Tokens</h2>${legend(kinds)}</div>
    <table class="bars" aria-label="Tokens">
      <thead><tr><th scope="col">Model</th><th scope="col" class="number">Input</th>${cachedHead}<th scope="col"
        class="number">Output</th><td class="drawing wide"></td>${costHeads}</tr></thead>
      <tbody>${rows}</tbody></table>
    <p class="dim hint">${columns.cost ? nothing : hint} ${pricesLink}</p>`;
}

/**
 * @param {UsageStats} usage
 * @param {number} most the number of tokens that fills a bar
 * @param {{cached: boolean, cost: boolean}} columns which of these the table has
 * @param {Gap[]} [gaps] of all tokens
 */
function modelRow(usage, most, columns, gaps = []) {
  const { model, provider, inputTokens, outputTokens, cachedInputTokens = 0 } = usage;
  const bar = stackedBar(tokenParts(usage), most);
  const modelName = model
    ? html`<span class="id">${model}</span>`
    : html`<span class="dim">${usage.rest ? "all other models" : "no name"}</span>`;
  // A gap has the provider only up to its first dot.
  const name = `${provider ? `${provider.split(".")[0]}/` : ""}${model ?? ""}`;
  const amount = (/** @type {number} */ n) =>
    tokenAmount(usage, number(n), { gaps: gaps.filter((gap) => (gap.model ?? "") === name) });
  const cachedCell = columns.cached ? html`<td class="number">${amount(cachedInputTokens)}</td>` : nothing;
  return html`<tr data-model=${model ?? ""}>
    <td>${modelName} <span class="provider">${provider}</span><div class="narrow">${bar}</div></td>
    <td class="number">${amount(inputTokens)}</td>${cachedCell}
    <td class="number">${amount(outputTokens)}</td><td class="drawing wide">${bar}</td>
    ${columns.cost ? costCells(usage) : nothing}</tr>`;
}

/**
 * The key shows whose price applies: each compatible server is stored as the provider `openai`.
 * @param {UsageStats} usage
 */
function costCells({ cost = { usd: 0, complete: false }, priceKey, rest }) {
  const price = priceKey ? html`<code>${priceKey}</code>` : html`<span class="warn">no price</span>`;
  return html`<td class="number">${costAmount(cost)}</td>
    <td class="price">${rest ? nothing : price}</td>`;
}
