// The top of the statistics: the figures of the whole period, and its runs by status.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { costAmount, gapsOf } from "../cost.js";
import { figure } from "../list-cells.js";
import { number, percent, short } from "../text/format.js";
import { missingTokens, sumOf, tokenAmount } from "../token-counts.js";
import { awaited } from "../wait-status.js";
import { legend, stackedBar } from "./charts.js";
import { runCount, withQueued } from "./subtotal.js";

/** @import { Stats } from "../types.d.ts" */

/** @param {Stats} stats */
export const totals = (stats) => html`${figures(stats)}${gapNote(stats)}${statuses(stats)}`;

/** @param {Stats} stats */
function gapNote({ tokens, cost }) {
  const lacksTokens = tokens?.complete === false;
  let text;
  // The gaps of a cost include those of its tokens.
  if (cost && !cost.complete)
    text = `${lacksTokens ? "The tokens and the cost are" : "The cost is"} incomplete: there is ${gapsOf(cost)}.`;
  else if (lacksTokens) text = `The tokens are incomplete: there is ${missingTokens(tokens)}.`;
  return text ? html`<p class="note">${text}</p>` : nothing;
}

/**
 * @template T
 * @param {T[]} list
 * @param {(item: T) => number} value
 */
const sum = (list, value) => list.reduce((total, item) => total + value(item), 0);

/** @param {Stats} stats */
function figures({ runs, tools, usage, tokens: total, cost }) {
  const calls = sum(tools, (t) => t.calls);
  const failed = sum(tools, (t) => t.failed);
  const used = sumOf(usage);
  const marks = { tokensIncomplete: total?.complete === false };
  const tokens = (/** @type {number} */ n) =>
    html`<span title=${number(n)}>${tokenAmount(marks, short(n), total)}</span>`;
  const cachedShare =
    used.inputTokens > 0 ? html` <small>(${percent(used.cachedInputTokens, used.inputTokens)})</small>` : nothing;
  const failedFigure = figure(
    "Failed calls",
    failed > 0 ? html`<span class="bad">${number(failed)}</span> <small>(${percent(failed, calls)})</small>` : "0",
  );
  const cachedFigure =
    used.cachedInputTokens > 0
      ? figure("Of them cached", html`${tokens(used.cachedInputTokens)}${cachedShare}`)
      : nothing;
  return html`<dl class="figures">
    ${figure("Runs", number(runCount({ runs })))}
    ${figure("Tool calls", number(calls))}
    ${failedFigure}
    ${figure("Input tokens", tokens(used.inputTokens))}
    ${cachedFigure}
    ${figure("Output tokens", tokens(used.outputTokens))}
    ${cost ? figure("Estimated cost", costAmount(cost)) : nothing}</dl>`;
}

/**
 * Draws the bar that divides the runs by status.
 * @param {Stats} stats
 */
function statuses(stats) {
  const queued = sum(Object.values(stats.waits ?? {}), (n) => n);
  const runs = withQueued(stats.runs, queued);
  const reasons = Object.entries(stats.waits ?? {})
    .map(([wait, n]) => `${number(n)} for ${awaited(wait)}`)
    .join(", ");
  const label = (/** @type {string} */ status) => {
    let remark = "";
    if (status === "queued") remark = ` (${reasons})`;
    else if (status === "waiting") remark = " (ended with an interrupt)";
    return html`<b>${number(runs[status])}</b> ${status}${remark}`;
  };
  const present = Object.entries(runs)
    .filter(([, n]) => n > 0)
    .sort(([, a], [, b]) => b - a);
  const statusLegend = legend(
    present.map(([status]) => status),
    label,
  );
  const statusBar = stackedBar(
    Object.fromEntries(present),
    sum(present, ([, n]) => n),
  );
  return html`<div class="caption"><h2>Runs</h2>${statusLegend}</div>
    <div class="whole">${statusBar}</div>`;
}
