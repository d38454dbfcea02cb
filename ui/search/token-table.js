// The table of tokens in the view "Tools and tokens", with a row for each model.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { number } from "../text/format.js";
import { highest, legend, stackedBar } from "./charts.js";

/** @import { Usage } from "../types.d.ts" */

/** @param {Usage[]} usage */
export function tokenTable(usage) {
  if (usage.length === 0)
    return html`<h2>Tokens</h2><p
      class="dim">No run has reported tokens. A host reports them as <code>usage</code> in RUN_FINISHED, in RUN_ERROR, or with a step.</p>`;
  const most = highest(usage, totalTokens);
  const cached = usage.some((u) => u.cachedInputTokens); // whether the table needs a column for cached tokens
  const cachedHead = cached ? html`<th scope="col" class="number">Of them cached</th>` : nothing;
  const rows = usage.toSorted((a, b) => totalTokens(b) - totalTokens(a)).map((u) => modelRow(u, most, cached));
  return html`<div class="caption"><h2>Tokens</h2>${legend([...(cached ? ["cached"] : []), "input", "output"])}</div>
    <table class="bars" aria-label="Tokens">
      <thead><tr><th scope="col">Model</th><th scope="col" class="number">Input</th>${cachedHead}<th scope="col"
        class="number">Output</th><td class="drawing wide"></td></tr></thead>
      <tbody>${rows}</tbody></table>`;
}

/** @param {Usage} usage */
const totalTokens = (usage) => usage.inputTokens + usage.outputTokens;

/**
 * @param {Usage} usage
 * @param {number} most the number of tokens that fills a bar
 * @param {boolean} hasCachedColumn
 */
function modelRow({ model, provider, inputTokens, outputTokens, cachedInputTokens }, most, hasCachedColumn) {
  const cached = cachedInputTokens ?? 0;
  // `inputTokens` includes the cached tokens, which the bar shows as a part of their own.
  const bar = stackedBar(
    { ...(cached > 0 && { cached }), input: Math.max(0, inputTokens - cached), output: outputTokens },
    most,
  );
  const modelName = model ? html`<span class="id">${model}</span>` : html`<span class="dim">no name</span>`;
  const cachedCell = hasCachedColumn ? html`<td class="number">${number(cached)}</td>` : nothing;
  return html`<tr data-model=${model ?? ""}>
    <td>${modelName} <span class="provider">${provider}</span><div class="narrow">${bar}</div></td>
    <td class="number">${number(inputTokens)}</td>${cachedCell}
    <td class="number">${number(outputTokens)}</td><td class="drawing wide">${bar}</td></tr>`;
}
