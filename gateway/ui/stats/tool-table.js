// The table of tools in the statistics: how often each tool was called, how often it failed or was denied, and how
// long it took.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { number } from "../text/format.js";
import { DurationScale, highest, legend, stackedBar } from "./charts.js";
import { failures, percentile } from "./table-cells.js";
import { RowLimit, RowOrder } from "./table-rows.js";

/** @import { Frame, ToolStats } from "../types.d.ts" */
/** @import { Filters } from "../search/filters.js" */

/** How many tools are shown at first. */
const initialTools = 15;

/**
 * The columns that can sort the tools, the highest value first.
 * @type {{[name: string]: (t: ToolStats) => number}}
 */
const columns = {
  Calls: (t) => t.calls,
  Failed: (t) => t.failed,
  Denied: (t) => t.denied,
  Median: (t) => t.p50Ms ?? -1,
  "99 %": (t) => t.p99Ms ?? -1,
};

/** The table of tools, in the order that the user has chosen. */
export class ToolTable {
  /**
   * @param {Frame} frame
   * @param {Filters} filters
   */
  constructor(frame, filters) {
    this.filters = filters;
    this.order = new RowOrder(columns, "Calls", frame.draw);
    this.limit = new RowLimit(initialTools, frame.draw);
  }

  /** @param {ToolStats[]} tools */
  draw(tools) {
    if (tools.length === 0) return html`<h2>Tools</h2><p class="dim">No tool was called.</p>`;
    const { order, limit } = this;
    const visibleTools = order.sort(tools).slice(0, limit.rows);
    const most = highest(tools, (t) => t.calls);
    const scale = new DurationScale(tools.flatMap((t) => [t.p50Ms, t.p99Ms]).filter((ms) => typeof ms === "number"));
    return html`<div class="caption"><h2>Tools</h2>${legend(["not failed", "failed", "interrupted", "denied"])}</div>
      <table class="bars" aria-label="Tools">
        <thead><tr><th scope="col">Tool</th>${order.head("Calls")}<td
          class="drawing wide"></td>${order.head("Failed", "failures")}${order.head("Denied")}${order.head("Median")}${order.head("99 %")}
          <td class="drawing wide">${scale.axis()}</td></tr></thead>
        <tbody>${visibleTools.map((t) => this.#row(t, most, scale))}</tbody></table>
      <p class="dim hint">A time is that of the tool's step. For a call without a step, it is the time until the result.</p>
      ${limit.button(tools.length, "tools")}`;
  }

  /**
   * @param {ToolStats} t
   * @param {number} most the highest number of calls
   * @param {DurationScale} scale
   */
  #row(t, most, scale) {
    const { calls, failed, interrupted, denied } = t;
    const bar = stackedBar({ "not failed": calls - failed - interrupted - denied, failed, interrupted, denied }, most);
    const { p50Ms: p50, p99Ms: p99 } = t;
    const timed = typeof p50 === "number" && typeof p99 === "number";
    // A double quote in the tool's name would begin a phrase in the search text `q`.
    const searchQuery = this.filters.forLink({ tool: t.name, q: t.name.replaceAll('"', " ") });
    const nameLink = t.name
      ? html`<a class="id" href="/ui/search?${searchQuery}" title="Search for its calls">${t.name}</a>`
      : html`<span class="dim">${t.rest ? "all other tools" : "no name"}</span>`;
    return html`<tr data-tool=${t.name}>
      <td>${nameLink}<div class="narrow">${bar}</div></td>
      <td class="number">${number(t.calls)}</td><td class="drawing wide">${bar}</td>
      <td class="number failures">${failures(failed, calls)}</td><td class="number ${denied > 0 ? "" : "dim"}">${number(denied)}</td>
      <td class="number">${percentile(t, "p50Ms")}</td><td class="number">${percentile(t, "p99Ms")}</td>
      <td class="drawing wide">${timed ? scale.range(p50, p99) : nothing}</td></tr>`;
  }
}
