// The table of groups in the statistics: what each agent, tenant or value in the metadata has used.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { costAmount } from "../cost.js";
import { number, short } from "../text/format.js";
import { stripControls } from "../text/safe-html.js";
import { tokenAmount, tokensInWords } from "../token-counts.js";
import { shareBar } from "./charts.js";
import { groupAddress, groupingName, groupingTitle } from "./grouping.js";
import { maxGroups } from "./page-sum.js";
import { failureCount, runCount, tokenCount } from "./subtotal.js";
import { failures, percentile } from "./table-cells.js";
import { RowLimit, RowOrder } from "./table-rows.js";

/** @import { Frame, GroupStats } from "../types.d.ts" */

/** How many groups are shown at first. */
const initialGroups = 10;

/** @type {{[name: string]: (g: GroupStats) => number}} */
const columns = {
  Runs: runCount,
  Failed: failureCount,
  Calls: (g) => g.toolCalls,
  "Failed calls": (g) => g.failedToolCalls,
  Median: (g) => g.p50Ms ?? -1,
  "99 %": (g) => g.p99Ms ?? -1,
  Tokens: tokenCount,
  Cost: (g) => g.cost?.usd ?? 0,
};

const unknownCostNote = html`<p class="dim hint">A group with an incomplete cost can belong higher. Sort by tokens to
  find it.</p>`;

const incompleteNote = html`<p class="note">The ranking is incomplete, because there are more than ${number(maxGroups)}
  groups. The last row sums up the other runs. A filter or a shorter period gives fewer groups.</p>`;

/** The table of groups, in the order that the user has chosen. */
export class GroupTable {
  /** The text that the names of the shown groups contain. */
  #wanted = "";

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    this.order = new RowOrder(columns, "Cost", frame.draw);
    this.limit = new RowLimit(initialGroups, frame.draw);
  }

  /**
   * @param {GroupStats[]} groups
   * @param {string} by
   */
  draw(groups, by) {
    const { order, limit } = this;
    const hasCost = groups.some((g) => g.cost);
    if (!hasCost && order.column === "Cost") order.column = "Tokens";
    const isLong = groups.length > initialGroups;
    const wanted = isLong ? this.#wanted.trim().toLowerCase() : "";
    const found = groups.filter((g) => !g.rest && (g.value ?? "").toLowerCase().includes(wanted));
    const rest = groups.filter((g) => g.rest);
    // The bars show the column by which the rows are sorted.
    const value = columns[order.column];
    const shown = order.sort(found).slice(0, limit.rows);
    const rows = [...shown, ...rest].map((g) =>
      this.#row(g, by, hasCost, g.rest ? nothing : shareBar(value(g), value(shown[0]))),
    );
    const ranksUnknownCost = order.column === "Cost" && found.some((g) => !g.cost?.complete);
    return html`${rest.length > 0 ? incompleteNote : nothing}${ranksUnknownCost ? unknownCostNote : nothing}
      <table class="bars" aria-label="Groups">
        <thead><tr><th scope="col">${isLong ? this.#findBox(by) : groupingTitle(by)}</th><td
          class="drawing wide"></td>${hasCost ? order.head("Cost") : nothing}${order.head("Tokens")}
          ${order.head("Runs")}${order.head("Failed", "failures")}${order.head("Calls", "wider")}${order.head("Failed calls", "wider")}
          ${order.head("Median", "wide")}${order.head("99 %", "wide")}</tr></thead>
        <tbody>${rows}</tbody></table>
      ${limit.button(found.length, "groups")}
      ${wanted && found.length === 0 ? html`<p class="dim" role="status">No group has such a name.</p>` : nothing}`;
  }

  /** @param {string} by */
  #findBox(by) {
    const onInput = (/** @type {InputEvent} */ e) => {
      this.#wanted = /** @type {HTMLInputElement} */ (e.target).value;
      this.frame.draw();
    };
    return html`${groupingTitle(by)} <input aria-label="Find a group" placeholder="Find" spellcheck="false"
      .value=${this.#wanted} @input=${onInput}>`;
  }

  /**
   * @param {GroupStats} g
   * @param {string} by
   * @param {boolean} hasCost whether the table has this column
   * @param {unknown} bar
   */
  #row(g, by, hasCost, bar) {
    const costCell = html`<td class="number">${costAmount(g.cost ?? { usd: 0, complete: false })}</td>`;
    return html`<tr data-group=${g.value ?? nothing}>
      <td>${this.#name(g, by)}<div class="narrow">${bar}</div></td><td class="drawing wide">${bar}</td>
      ${hasCost ? costCell : nothing}
      <td class="number" title=${tokensInWords([g])}>${tokenAmount(g, short(tokenCount(g)))}</td>
      <td class="number">${number(runCount(g))}</td>
      <td class="number failures">${failures(failureCount(g), runCount(g))}</td>
      <td class="number wider">${number(g.toolCalls)}</td>
      <td class="number wider">${failures(g.failedToolCalls, g.toolCalls)}</td>
      <td class="number wide">${percentile(g, "p50Ms")}</td><td class="number wide">${percentile(g, "p99Ms")}</td></tr>`;
  }

  /**
   * No filter selects the rest, or the runs without a value. So these are no links.
   * @param {GroupStats} group
   * @param {string} by
   */
  #name({ value, rest }, by) {
    if (rest) return html`<span class="dim">all others</span>`;
    if (value === undefined) return html`<span class="dim">no ${groupingName(by)}</span>`;
    const text = stripControls(value);
    return html`<a class="id" href=${groupAddress(this.frame.query, by, value)} title="Count only these runs"
      dir="auto">${text.trim() ? text : JSON.stringify(value)}</a>`;
  }
}
