// The list of runs. Its query has the filters of GET /v1/runs.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { BulkActions } from "./bulk-actions.js";
import { FailureCauses } from "./list-failure-causes.js";
import { copyCurl, curl } from "./copy-button.js";
import { Filters, ofThread } from "./search/filters.js";
import { toThreads } from "./search/threads-by-metadata.js";
import { followChanges, throttled } from "./api/change-feed.js";
import { get, withCursor } from "./api/request.js";
import { relatives } from "./run/related-runs.js";
import { lasted } from "./run/imported-times.js";
import { agentCell, titleCell, summaryCells, summaryHeads } from "./list-cells.js";
import { ago, briefId, duration, number, roughly } from "./text/format.js";
import { status, waitDetail, waits } from "./wait-status.js";

/** @import { Frame, Run } from "./types.d.ts" */

const route = {
  labels: {
    ...ofThread,
    holder: "holder",
    lease: "lease",
    agent: "agent",
    callerRunId: "children of",
    minDurationMs: "runs that lasted at least",
  },
  hidesChildren: true,
  controlled: ["status", "prefix", "wait"],
  usual: "all",
};
const statuses = ["running", "waiting", "completed", "failed", "lost", "cancelled"];
const pageSize = 100;

/** An open run without an event for this long, in ms, is called silent. */
const silentAfterMs = 10_000;

/** How long the row of a changed run is highlighted. */
const highlightMs = 2000;
const pollMs = 5000;

/** @param {Frame} frame */
export async function open(frame) {
  const { query } = frame;
  /** @type {Run[] | undefined} */
  let runs;
  /** @type {string | undefined} the request for the next page */
  let next;
  let filterVersion = 0;
  const changed = new Set();
  const causes = new FailureCauses(frame.draw);
  const bulk = new BulkActions(frame);

  const path = () =>
    `/v1/runs?${new URLSearchParams([...filters.forRequest(), ["summary", "true"], ["limit", String(pageSize)]])}`;
  /**
   * Returns a page, or nothing if somebody has changed the filters meanwhile.
   * @param {string} requestPath
   * @returns {Promise<{runs: Run[], next?: string} | undefined>}
   */
  const read = async (requestPath) => {
    const versionAtStart = filterVersion;
    const page = await get(requestPath);
    return versionAtStart === filterVersion
      ? { runs: page.runs, next: withCursor(requestPath, page.nextCursor) }
      : undefined;
  };
  const load = async () => {
    const page = await read(path());
    if (!page) return;
    // Older runs that the user has loaded stay.
    const loadedIds = new Set(page.runs.map((r) => r.runId));
    const oldest = page.runs.at(-1)?.startedAt ?? Infinity;
    const older = page.next && runs ? runs.filter((r) => !loadedIds.has(r.runId) && r.startedAt <= oldest) : [];
    if (older.length === 0) next = page.next;
    runs = [...page.runs, ...older];
    causes.read(runs);
    frame.draw();
  };
  const older = async () => {
    const page = await read(next ?? "");
    if (!page) return;
    const loadedIds = new Set(runs?.map((r) => r.runId));
    runs = [...(runs ?? []), ...page.runs.filter((r) => !loadedIds.has(r.runId))];
    next = page.next;
    causes.read(runs);
    frame.draw();
  };
  const filters = new Filters(query, route, () => {
    filterVersion++;
    runs = undefined;
    next = undefined;
    frame.draw();
    load().catch(frame.fail);
  });
  const filter = (/** @type {string} */ name, /** @type {string} */ value) => filters.set({ [name]: value });

  const statusButton = (/** @type {string} */ value) => {
    const title = value === "running" ? "All open runs, also those that wait for a host" : nothing;
    const label = value === "waiting" ? "waiting for a decision" : value || "all";
    return html`<button aria-pressed=${String((query.get("status") ?? "") === value)}
      title=${title} @click=${() => filter("status", value)}>${label}</button>`;
  };
  const emptyText = () => {
    if (next) return "None of the newest runs matches.";
    if (query.size > 0) return "No run matches.";
    const command = curl("/v1/runs/hello/events", '[{"type":"RUN_STARTED"}]');
    return html`No run yet. <code>runlog demo</code> shows one, and this command begins one:<pre>${command}</pre>`;
  };
  const table = () => {
    if (!runs) return html`<p class="empty">Loading…</p>`;
    if (runs.length === 0) return html`<div class="empty">${emptyText()}</div>`;
    const rows = repeat(
      runs,
      (r) => r.runId,
      (r) => row(r, changed.has(r.runId), causes.of(r)),
    );
    return html`<table class="list" aria-label="Runs">
      <thead><tr><th scope="col">Run</th><th scope="col">Agent</th><th scope="col">Status</th>${summaryHeads}<th
        scope="col" class="number wider">Events</th><th scope="col" class="number wide">Lasted</th><th
        scope="col">Last event</th></tr></thead>
      <tbody>${rows}</tbody></table>`;
  };

  frame.show(
    "Runs",
    () => {
      const onWaitChange = (/** @type {Event} */ e) =>
        filter("wait", /** @type {HTMLSelectElement} */ (e.target).value);
      const waitOptions = Object.entries(waits).map(
        ([value, words]) =>
          html`<option value=${value} ?selected=${query.get("wait") === value}>Waits for ${words}</option>`,
      );
      const onPrefixInput = (/** @type {InputEvent} */ e) =>
        filter("prefix", /** @type {HTMLInputElement} */ (e.target).value);
      const bulkButtons = bulk.buttons(() => filters.forRequest());
      return html`
    <div class="bar"><h1>Runs</h1>
      <div class="choices" role="group" aria-label="Status">${["", ...statuses].map(statusButton)}</div>
      <select aria-label="Waits for" @change=${onWaitChange}>
        <option value="">Waits for…</option>${waitOptions}</select>
      <input aria-label="Run id begins with" placeholder="Run id begins with…" .value=${query.get("prefix") ?? ""}
        @input=${onPrefixInput}>
      ${filters.periodMenu()}${filters.children()}${filters.toggle(frame.draw)}<div
        class="actions">${bulkButtons}${copyCurl(() => curl(path()))}</div></div>
    ${filters.others()}${toThreads(query)}${bulk.dialog()}
    ${table()}
    ${next ? html`<button @click=${() => older().catch(frame.fail)}>Older runs</button>` : nothing}`;
    },
    () => bulk.drawn(),
  );

  const reload = throttled(load, frame.fail);
  await followChanges(frame, ({ change, runId }) => {
    // A reload keeps the older pages, so a deleted run must be removed here.
    if (change === "deleted" || change === "purged") runs = runs?.filter((r) => r.runId !== runId);
    changed.add(runId);
    setTimeout(() => {
      changed.delete(runId);
      frame.draw();
    }, highlightMs);
    reload();
  });
  await load();
  setInterval(() => {
    if (document.hidden) return;
    frame.draw(); // times count up
    if (!runs || runs.some((r) => !r.ended)) reload(); // the change feed does not report new events
  }, pollMs);
}

/**
 * @param {Run} r
 * @param {boolean} changed
 * @param {string} error
 */
function row(r, changed, error) {
  const silenceMs = Date.now() - r.updatedAt;
  const ms = lasted(r, Date.now());
  const detail = waitDetail(r);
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
    ${summaryCells(r.summary)}
    <td class="number wider">${number(r.tail)}</td>
    <td class="number wide">${ms === undefined ? html`<span class="dim">–</span>` : duration(ms)}</td>
    <td>${isSilent ? html`<span class="warn">silent for ${roughly(silenceMs)}</span>` : ago(r.updatedAt)}</td></tr>`;
}
