// "Tools and tokens": which tools the runs called, and how many tokens they used. The query is that of GET /v1/stats.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { get } from "../api/request.js";
import { figure } from "../list-cells.js";
import { count, dateAndTime, duration, number, percent, short } from "../text/format.js";
import { sumOf } from "../token-counts.js";
import { awaited } from "../wait-status.js";
import { Durations, legend, stack } from "./charts.js";
import { Filters, ofEvents } from "./filters.js";

/** @import { Frame, Stats, ToolStats, Usage } from "../types.d.ts" */

/** How many tools are shown at first. */
const initialTools = 15;

/**
 * The columns that can sort the tools, the highest value first.
 * @satisfies {{[name: string]: (t: ToolStats) => number}}
 */
const orders = {
  Calls: (t) => t.calls,
  Failed: (t) => t.failed,
  Median: (t) => t.p50Ms ?? -1,
  "99 %": (t) => t.p99Ms ?? -1,
};

/** @param {Frame} frame */
export async function open(frame) {
  /** @type {Stats} */
  let stats;
  let path = "";
  let requests = 0;
  let busy = false;
  const load = async () => {
    const query = filters.forRequest();
    const request = ++requests;
    path = `/v1/stats${query.size > 0 ? `?${query}` : ""}`;
    busy = true;
    frame.draw();
    const response = await get(path);
    if (request !== requests) return; // somebody has changed the filters
    stats = response;
    busy = false;
    frame.draw();
  };
  const again = () => load().catch(frame.fail);
  const filters = new Filters(frame.query, { labels: ofEvents, usual: "24h" }, again);
  const tools = new Tools(frame, filters);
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
        : html`${totals(stats)}${statuses(stats)}${tools.draw(stats.tools)}${tokens(stats.usage)}`;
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

/**
 * @template T
 * @param {T[]} list
 * @param {(item: T) => number} value
 */
const highest = (list, value) => list.reduce((most, item) => Math.max(most, value(item)), 1);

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
 * An open run without a host has the status `running`, but it does not work.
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
  const statusBar = stack(
    Object.fromEntries(present),
    sum(present, ([, n]) => n),
  );
  return html`<div class="caption"><h2>Runs</h2>${statusLegend}</div>
    <div class="whole">${statusBar}</div>`;
}

/** The table of tools, in the order that the user has chosen. */
class Tools {
  /** @type {keyof typeof orders} */
  #order = "Calls";
  #maxRows = initialTools;

  /**
   * @param {Frame} frame
   * @param {Filters} filters
   */
  constructor(frame, filters) {
    this.frame = frame;
    this.filters = filters;
  }

  /** @param {ToolStats[]} tools */
  draw(tools) {
    if (tools.length === 0) return html`<h2>Tools</h2><p class="dim">No tool was called.</p>`;
    const value = orders[this.#order];
    const visibleTools = tools.toSorted((a, b) => value(b) - value(a)).slice(0, this.#maxRows);
    const most = highest(tools, (t) => t.calls);
    const scale = new Durations(tools.flatMap((t) => [t.p50Ms, t.p99Ms]).filter((ms) => typeof ms === "number"));
    const showAll = () => {
      this.#maxRows = Infinity;
      this.frame.draw();
    };
    return html`<div class="caption"><h2>Tools</h2>${legend(["not failed", "failed", "interrupted"])}</div>
      <table class="bars" aria-label="Tools">
        <thead><tr><th scope="col">Tool</th>${this.#head("Calls")}<td
          class="drawing wide"></td>${this.#head("Failed")}${this.#head("Median")}${this.#head("99 %")}
          <td class="drawing wide">${scale.axis()}</td></tr></thead>
        <tbody>${visibleTools.map((t) => this.#row(t, most, scale))}</tbody></table>
      ${
        visibleTools.length < tools.length
          ? html`<button
        @click=${showAll}>Show all ${number(tools.length)} tools</button>`
          : nothing
      }`;
  }

  /** @param {keyof typeof orders} name */
  #head(name) {
    const sortByColumn = () => {
      this.#order = name;
      this.frame.draw();
    };
    return html`<th scope="col" class="number" aria-sort=${name === this.#order ? "descending" : nothing}><button
      @click=${sortByColumn}>${name}</button></th>`;
  }

  /**
   * @param {ToolStats} t
   * @param {number} most the highest number of calls
   * @param {Durations} scale
   */
  #row(t, most, scale) {
    const bar = stack(
      { "not failed": t.calls - t.failed - t.interrupted, failed: t.failed, interrupted: t.interrupted },
      most,
    );
    const { p50Ms: p50, p99Ms: p99 } = t;
    const timed = typeof p50 === "number" && typeof p99 === "number";
    const calls = this.filters.forLink({ tool: t.name, q: t.name.replaceAll('"', " ") });
    const nameLink = t.name
      ? html`<a class="id" href="/ui/search?${calls}" title="Search for its calls">${t.name}</a>`
      : html`<span class="dim">no name</span>`;
    const failures =
      t.failed > 0
        ? html`<b class="bad">${number(t.failed)}</b> <span class="share">(${percent(t.failed, t.calls)})</span>`
        : html`<span class="dim">0</span>`;
    return html`<tr data-tool=${t.name}>
      <td>${nameLink}<div class="narrow">${bar}</div></td>
      <td class="number">${number(t.calls)}</td><td class="drawing wide">${bar}</td>
      <td class="number">${failures}</td>
      <td class="number">${timed ? duration(p50) : "–"}</td><td class="number">${timed ? duration(p99) : "–"}</td>
      <td class="drawing wide">${timed ? scale.range(p50, p99) : nothing}</td></tr>`;
  }
}

/** @param {Usage[]} usage */
function tokens(usage) {
  if (usage.length === 0)
    return html`<h2>Tokens</h2><p
      class="dim">No run has reported tokens. A host reports them as <code>usage</code> in RUN_FINISHED, in RUN_ERROR, or with a step.</p>`;
  const both = (/** @type {Usage} */ u) => u.inputTokens + u.outputTokens;
  const most = highest(usage, both);
  const caches = usage.some((u) => u.cachedInputTokens);
  const cachedHead = caches ? html`<th scope="col" class="number">Of them cached</th>` : nothing;
  const rows = usage
    .toSorted((a, b) => both(b) - both(a))
    .map((u) => {
      const cached = u.cachedInputTokens ?? 0;
      const bar = stack(
        { ...(cached > 0 && { cached }), input: Math.max(0, u.inputTokens - cached), output: u.outputTokens },
        most,
      );
      const modelName = u.model ? html`<span class="id">${u.model}</span>` : html`<span class="dim">no name</span>`;
      return html`<tr data-model=${u.model ?? ""}>
          <td>${modelName} <span class="provider">${u.provider}</span><div class="narrow">${bar}</div></td>
          <td class="number">${number(u.inputTokens)}</td>${
            caches
              ? html`<td
            class="number">${number(cached)}</td>`
              : nothing
          }
          <td class="number">${number(u.outputTokens)}</td><td class="drawing wide">${bar}</td></tr>`;
    });
  return html`<div class="caption"><h2>Tokens</h2>${legend([...(caches ? ["cached"] : []), "input", "output"])}</div>
    <table class="bars" aria-label="Tokens">
      <thead><tr><th scope="col">Model</th><th scope="col" class="number">Input</th>${cachedHead}<th scope="col"
        class="number">Output</th><td class="drawing wide"></td></tr></thead>
      <tbody>${rows}</tbody></table>`;
}
