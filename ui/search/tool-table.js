// The table of tools in the view "Tools and tokens": how often each tool was called, how often it failed or was
// denied, and how long it took.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { duration, number, percent } from "../text/format.js";
import { DurationScale, highest, legend, stackedBar } from "./charts.js";

/** @import { Frame, ToolStats } from "../types.d.ts" */
/** @import { Filters } from "./filters.js" */

/** How many tools are shown at first. */
const initialTools = 15;

/**
 * The columns that can sort the tools, the highest value first.
 * @satisfies {{[name: string]: (t: ToolStats) => number}}
 */
const orders = {
  Calls: (t) => t.calls,
  Failed: (t) => t.failed,
  Denied: (t) => t.denied,
  Median: (t) => t.p50Ms ?? -1,
  "99 %": (t) => t.p99Ms ?? -1,
};

/** The table of tools, in the order that the user has chosen. */
export class ToolTable {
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
    const scale = new DurationScale(tools.flatMap((t) => [t.p50Ms, t.p99Ms]).filter((ms) => typeof ms === "number"));
    const showAll = () => {
      this.#maxRows = Infinity;
      this.frame.draw();
    };
    const showAllButton = html`<button @click=${showAll}>Show all ${number(tools.length)} tools</button>`;
    return html`<div class="caption"><h2>Tools</h2>${legend(["not failed", "failed", "interrupted", "denied"])}</div>
      <table class="bars" aria-label="Tools">
        <thead><tr><th scope="col">Tool</th>${this.#head("Calls")}<td
          class="drawing wide"></td>${this.#head("Failed")}${this.#head("Denied")}${this.#head("Median")}${this.#head("99 %")}
          <td class="drawing wide">${scale.axis()}</td></tr></thead>
        <tbody>${visibleTools.map((t) => this.#row(t, most, scale))}</tbody></table>
      <p class="dim">A time is that of the tool's step. For a call without a step, it is the time until the result.</p>
      ${visibleTools.length < tools.length ? showAllButton : nothing}`;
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
      : html`<span class="dim">no name</span>`;
    const failures =
      t.failed > 0
        ? html`<b class="bad">${number(t.failed)}</b> <span class="share">(${percent(t.failed, t.calls)})</span>`
        : html`<span class="dim">0</span>`;
    return html`<tr data-tool=${t.name}>
      <td>${nameLink}<div class="narrow">${bar}</div></td>
      <td class="number">${number(t.calls)}</td><td class="drawing wide">${bar}</td>
      <td class="number">${failures}</td><td class="number ${denied > 0 ? "" : "dim"}">${number(denied)}</td>
      <td class="number">${timed ? duration(p50) : "–"}</td><td class="number">${timed ? duration(p99) : "–"}</td>
      <td class="drawing wide">${timed ? scale.range(p50, p99) : nothing}</td></tr>`;
  }
}
