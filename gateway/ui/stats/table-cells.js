// Cells that the tables of tools and of groups share.
import { html } from "../libraries/lit-html/lit-html.js";
import { duration, number, percent } from "../text/format.js";

/** @import { Percentiles } from "../types.d.ts" */

/**
 * A number of failures, with their share.
 * @param {number} failed
 * @param {number} total
 */
export const failures = (failed, total) =>
  failed > 0
    ? html`<b class="bad">${number(failed)}</b> <span class="share">(${percent(failed, total)})</span>`
    : html`<span class="dim">0</span>`;

/**
 * @param {Percentiles} row
 * @param {"p50Ms" | "p99Ms"} name
 */
export function percentile(row, name) {
  const ms = row[name];
  if (ms !== undefined) return duration(ms);
  const reason = "The node has counted these runs in several parts, and percentiles cannot be added up";
  return row.spansPages ? html`<span class="dim" title=${reason}>unknown</span>` : "–";
}
