// The table "Why runs fail" in the statistics: the failed and lost runs by their cause, the most frequent one first.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { ago, briefId, number, percent } from "../text/format.js";
import { stripControls } from "../text/safe-html.js";
import { highest, stackedBar } from "./charts.js";
import { runCount } from "./subtotal.js";
import { RowLimit } from "./table-rows.js";

/** @import { Frame, GroupStats } from "../types.d.ts" */

/** How many causes are shown at first. */
const initialCauses = 5;

export class CauseTable {
  /** @param {Frame} frame */
  constructor(frame) {
    this.limit = new RowLimit(initialCauses, frame.draw);
  }

  /** @param {GroupStats[]} causes */
  draw(causes) {
    if (causes.length === 0) return html`<h2>Why runs fail</h2><p class="dim">No run has failed.</p>`;
    const total = causes.reduce((sum, cause) => sum + runCount(cause), 0);
    const most = highest(causes, runCount);
    const rows = causes.slice(0, this.limit.rows).map((cause) => causeRow(cause, total, most));
    return html`<div class="caption"><h2>Why runs fail</h2></div>
      <table class="bars" aria-label="Causes">
        <thead><tr><th scope="col">Cause</th><td class="drawing wide"></td><th scope="col" class="number">Runs</th>
          <th scope="col">Latest</th><th scope="col" class="example">Example</th></tr></thead>
        <tbody>${rows}</tbody></table>
      ${this.limit.button(causes.length, "causes")}`;
  }
}

/**
 * @param {GroupStats} cause
 * @param {number} total the runs of all causes
 * @param {number} most the number of runs that fills a bar
 */
function causeRow(cause, total, most) {
  const runs = runCount(cause);
  const bar = stackedBar(cause.runs, most);
  return html`<tr data-cause=${cause.value ?? ""}>
    <td>${causeName(cause)}<div class="narrow">${bar}</div></td><td class="drawing wide">${bar}</td>
    <td class="number">${number(runs)} <span class="share">(${percent(runs, total)})</span></td>
    <td>${cause.latestAt ? ago(cause.latestAt) : nothing}</td>
    <td class="example">${cause.example ? exampleLink(cause.example) : nothing}</td></tr>`;
}

/** @param {GroupStats} cause */
function causeName({ value: code, exception, rest }) {
  if (rest) return html`<span class="dim">all others, which the ranking lacks</span>`;
  const name = stripControls(exception || code || "");
  if (!name) return html`<span class="dim">no code</span>`;
  return html`<span class="id">${name}</span> <span class="provider">${exception ? stripControls(code ?? "") : ""}</span>`;
}

/** @param {NonNullable<GroupStats["example"]>} example */
function exampleLink({ runId, message, step }) {
  const text = stripControls(message).trim() || briefId(runId);
  return html`<a href="/ui/runs/${encodeURIComponent(runId)}" title=${text} dir="auto">${text}</a>
    ${step ? html`<span class="below">in the step ${stripControls(step)}</span>` : nothing}`;
}
