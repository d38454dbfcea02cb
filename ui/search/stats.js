// "Tools and tokens": which tools the runs called, and how many tokens they used. The query is that of GET /v1/stats.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { get } from "../api/request.js";
import { figure } from "../list-cells.js";
import { count, dateAndTime, number, percent, short } from "../text/format.js";
import { sumOf } from "../token-counts.js";
import { awaited } from "../wait-status.js";
import { legend, stackedBar } from "./charts.js";
import { Filters, ofEvents } from "./filters.js";
import { ToolTable } from "./tool-table.js";
import { tokenTable } from "./token-table.js";

/** @import { Frame, Stats } from "../types.d.ts" */

/** @param {Frame} frame */
export async function open(frame) {
  /** @type {Stats} */
  let stats;
  let path = "";
  let newestRequest = 0;
  let busy = false;
  const load = async () => {
    const query = filters.forRequest();
    const request = ++newestRequest;
    path = `/v1/stats${query.size > 0 ? `?${query}` : ""}`;
    busy = true;
    frame.draw();
    const response = await get(path);
    if (request !== newestRequest) return; // somebody has changed the filters
    stats = response;
    busy = false;
    frame.draw();
  };
  const again = () => load().catch(frame.fail);
  // Without a chosen period, the API counts the last 24 hours.
  const filters = new Filters(frame.query, { chipLabels: ofEvents, defaultPeriod: "24h" }, again);
  const tools = new ToolTable(frame, filters);
  await load();
  frame.show("Tools and tokens", () => {
    const incompleteNote = stats.complete
      ? nothing
      : html`<p
        class="note">The node had not enough time for all runs. These numbers cover the runs since ${dateAndTime(stats.since)}.
        <button @click=${again}
          title="The node comes further when its index has more runs">Count more runs</button></p>`;
    const archiveNote = stats.archivedRuns
      ? html`<p
        class="note">${count(stats.archivedRuns, "run is", "runs are")} not counted, because the archive does not give the events.
        <a href="/ui/cluster">The state of the archive</a>.</p>`
      : nothing;
    const content =
      sum(Object.values(stats.runs), (n) => n) === 0
        ? html`<p class="empty">There is no run to count.</p>`
        : html`${totals(stats)}${statuses(stats)}${tools.draw(stats.tools)}${tokenTable(stats.usage)}`;
    return html`<section class="stats">
    <div class="bar"><h1>Tools and tokens</h1>${filters.periods()}${filters.toggle(frame.draw)}<span
      class="space"></span>${copyCurl(() => curl(path))}</div>
    ${filters.others()}
    <div aria-busy=${String(busy)}>
      ${incompleteNote}
      ${archiveNote}
      ${content}</div></section>`;
  });
}

/**
 * @template T
 * @param {T[]} list
 * @param {(item: T) => number} value
 */
const sum = (list, value) => list.reduce((total, item) => total + value(item), 0);

/** @param {Stats} stats */
function totals({ runs, tools, usage }) {
  const calls = sum(tools, (t) => t.calls);
  const failed = sum(tools, (t) => t.failed);
  const used = sumOf(usage);
  const tokens = (/** @type {number} */ n) => html`<span title=${number(n)}>${short(n)}</span>`;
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
    ${figure("Runs", number(sum(Object.values(runs), (n) => n)))}
    ${figure("Tool calls", number(calls))}
    ${failedFigure}
    ${figure("Input tokens", tokens(used.inputTokens))}
    ${cachedFigure}
    ${figure("Output tokens", tokens(used.outputTokens))}</dl>`;
}

/**
 * Draws the bar that divides the runs by status. The API counts an open run without a host as `running`. Such a run
 * does not work, so the bar shows it as "queued".
 * @param {Stats} stats
 */
function statuses(stats) {
  const queued = sum(Object.values(stats.waits ?? {}), (n) => n);
  /** @type {Stats["runs"]} */
  const runs = { ...stats.runs, running: (stats.runs.running ?? 0) - queued, queued };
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
