// The table "Why runs fail" in the statistics: the failed and lost runs by their cause, the most frequent one first.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { ago, count, number, percent } from "../text/format.js";
import { stripControls } from "../text/safe-html.js";
import { highest, stackedBar } from "./charts.js";
import { runsAddress } from "./runs-address.js";
import { runCount } from "./subtotal.js";
import { RowLimit } from "./table-rows.js";

/** @import { Drawn, Frame, GroupStats, Ranking } from "../types.d.ts" */
/** @import { Filters } from "../search/filters.js" */

/** How many causes are shown at first. */
const initialCauses = 5;

/** How many messages a row shows, and how many steps. */
const shownTexts = 3;

export class CauseTable {
  /**
   * @param {Frame} frame
   * @param {Filters} filters
   */
  constructor(frame, filters) {
    this.filters = filters;
    this.limit = new RowLimit(initialCauses, frame.draw);
  }

  /**
   * @param {GroupStats[]} causes
   * @param {URLSearchParams} selection has the period in which they were counted
   */
  draw(causes, selection) {
    if (causes.length === 0) return html`<h2>Why runs fail</h2><p class="dim">No run has failed.</p>`;
    const total = causes.reduce((sum, cause) => sum + runCount(cause), 0);
    const most = highest(causes, runCount);
    const period = { since: Number(selection.get("since")), until: Number(selection.get("until")) };
    const addressOf = (/** @type {GroupStats} */ { cause }) => cause && runsAddress(this.filters, period, { cause });
    const rows = causes.slice(0, this.limit.rows).map((cause) => causeRow(cause, addressOf(cause), total, most));
    return html`<div class="caption"><h2>Why runs fail</h2></div>${hiddenNote(causes)}
      <table class="bars" aria-label="Causes">
        <thead><tr><th scope="col">Cause</th><td class="drawing wide"></td><th scope="col" class="number">Runs</th>
          <th scope="col">Latest</th><th scope="col" class="frequent">Most frequent</th></tr></thead>
        <tbody>${rows}</tbody></table>
      ${this.limit.button(causes.length, "causes")}`;
  }
}

/** @param {GroupStats[]} causes */
function hiddenNote(causes) {
  const hidden = causes.reduce((sum, cause) => sum + (cause.hiddenRuns ?? 0), 0);
  if (hidden === 0) return nothing;
  return html`<p class="note">Exceptions and steps are hidden for ${count(hidden, "run")}, because they need the
    permission <code>write</code>. So one row can have runs with different causes.</p>`;
}

/**
 * @param {GroupStats} cause
 * @param {string | undefined} address of the list of its runs
 * @param {number} total the runs of all causes
 * @param {number} most the number of runs that fills a bar
 */
function causeRow(cause, address, total, most) {
  const runs = runCount(cause);
  const bar = stackedBar(cause.runs, most);
  const name = address ? html`<a href=${address} title="Open these runs">${causeName(cause)}</a>` : causeName(cause);
  return html`<tr data-cause=${cause.value ?? ""}>
    <td>${name}<div class="narrow">${bar}</div></td><td class="drawing wide">${bar}</td>
    <td class="number">${number(runs)} <span class="share">(${percent(runs, total)})</span></td>
    <td>${latestRun(cause)}</td>
    <td class="frequent"><div>${rankingList(cause.messages, messageText, "with other messages")}
      ${rankingList(cause.steps, stepText, "in other steps")}</div></td></tr>`;
}

/** @param {GroupStats} cause */
function causeName({ value: code, exception, rest }) {
  if (rest) return html`<span class="dim">all others, which the ranking lacks</span>`;
  const name = stripControls(exception || code || "");
  if (!name) return html`<span class="dim">no code</span>`;
  return html`<span class="id">${name}</span> <span class="provider">${exception ? stripControls(code ?? "") : ""}</span>`;
}

/** @param {GroupStats} cause */
function latestRun({ example, latestAt }) {
  if (!example || !latestAt) return nothing;
  return html`<a class="latest" href="/ui/runs/${encodeURIComponent(example.runId)}">${ago(latestAt)}</a>`;
}

/** @param {string} message */
const messageText = (message) => html`<span title=${message} dir="auto">${message}</span>`;

/** @param {string} step */
const stepText = (step) => html`<span><span class="dim">in the step</span> <bdi>${step}</bdi></span>`;

/**
 * @param {string} bound
 * @param {number} runs
 * @param {Drawn} text
 */
const item = (bound, runs, text) => html`<li><b>${bound}${number(runs)}</b> ${text}</li>`;

/**
 * Lists the most frequent texts, and counts the runs with the others.
 * @param {Ranking | undefined} ranking
 * @param {(text: string) => Drawn} drawText
 * @param {string} othersLabel
 */
function rankingList(ranking, drawText, othersLabel) {
  if (!ranking?.top.length) return nothing;
  const shown = ranking.top.slice(0, shownTexts);
  const items = shown.map(({ runs, atLeast, text }) => item(atLeast ? "≥ " : "", runs, drawText(stripControls(text))));
  const others = ranking.top.slice(shownTexts).reduce((sum, { runs }) => sum + runs, ranking.otherRuns ?? 0);
  // If a count is a lower bound, some of the other runs can have that text.
  const bound = shown.some(({ atLeast }) => atLeast) ? "≤ " : "";
  if (others > 0) items.push(item(bound, others, html`<span class="dim">${othersLabel}</span>`));
  return html`<ul>${items}</ul>`;
}
