// One row in the list of runs.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { relatives } from "./run/related-runs.js";
import { durationOf } from "./run/imported-times.js";
import { agentCell, summaryCells, titleCell } from "./list-cells.js";
import { ago, briefId, duration, number, roughly } from "./text/format.js";
import { status, waitDetail } from "./wait-status.js";

/** @import { Run } from "./types.d.ts" */

/** An open run without an event for this long, in ms, is called silent. */
const silentAfterMs = 10_000;

/**
 * @param {Run} r
 * @param {boolean} changed highlights the row
 * @param {string} error why the run has failed, or ""
 */
export function runRow(r, changed, error) {
  const silenceMs = Date.now() - r.updatedAt;
  const durationMs = durationOf(r, Date.now());
  const detail = waitDetail(r);
  // A run that was created without a thread has its own id as that of the thread. A link would only repeat it.
  const threadLink =
    r.threadId === r.runId
      ? nothing
      : html`<a class="thread" href="/ui/threads/${encodeURIComponent(r.threadId)}"
        title=${r.threadId}>thread ${briefId(r.threadId)}</a>`;
  const isSilent = !r.ended && !r.wait && silenceMs >= silentAfterMs;
  const hostTitle = r.lease?.holder ? `Last host: ${r.lease.holder}` : nothing;
  const detailLine = detail ? html`<span class="below detail" title=${detail}>${detail}</span>` : nothing;
  return html`<tr data-run-id=${r.runId} data-status=${r.status} data-changed=${String(changed)}>
    ${titleCell(`/ui/runs/${encodeURIComponent(r.runId)}`, r.runId, r.summary, html`${relatives(r)}${threadLink}`)}
    ${agentCell(r.agent)}
    <td class=${error ? "error" : nothing} title=${hostTitle}>${status(r)}${detailLine}
      ${error ? html`<div title=${error}>${error}</div>` : nothing}</td>
    ${summaryCells(r.summary, { runId: r.runId })}
    <td class="number wider">${number(r.tail)}</td>
    <td class="number wide">${durationMs === undefined ? html`<span class="dim">–</span>` : duration(durationMs)}</td>
    <td>${isSilent ? html`<span class="warn">silent for ${roughly(silenceMs)}</span>` : ago(r.updatedAt)}</td></tr>`;
}
