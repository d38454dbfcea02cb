// The list of runs. Its query has the filters of GET /v1/runs.
import { html, nothing } from "./vendor/lit-html/lit-html.js";
import { repeat } from "./vendor/lit-html/directives/repeat.js";
import { copyCurl, curl } from "./copy.js";
import { followChanges, soon } from "./node/changes.js";
import { get } from "./node/request.js";
import { relatives } from "./run/family.js";
import { lasted } from "./run/imported.js";
import { named, summaryCells, summaryHeads } from "./summary.js";
import { ago, duration, epochMark, number, roughly } from "./text/words.js";
import { agentLink, status, waitDetail, waits } from "./waiting.js";

/** @import { Frame, Run } from "./types.d.ts" */

const filters = ["status", "lease", "holder", "threadId", "prefix", "wait", "agent", "callerRunId"];
/** The filters that only links set, with their words. */
const linked = { threadId: "thread", holder: "holder", lease: "lease", agent: "agent", callerRunId: "children of" };
const statuses = ["running", "waiting", "completed", "failed", "lost", "cancelled"];
const most = 100;

/** An open run without an event for this long, in ms, is called silent. */
const silent = 10_000;

/** @param {Frame} frame */
export async function open(frame) {
  const { query } = frame;
  /** @type {Run[]} */
  let runs = [];
  /** @type {string | undefined} */
  let cursor;
  const changed = new Set();

  /** @param {string} [cursor] */
  const path = (cursor) => {
    const wanted = filters.flatMap((name) => query.get(name) ? [[name, query.get(name) ?? ""]] : []);
    return `/v1/runs?${new URLSearchParams([...wanted, ["summary", "true"], ["limit", String(most)], ...(cursor ? [["cursor", cursor]] : [])])}`;
  };
  const load = async () => {
    const asked = path(), page = await get(asked);
    if (asked !== path()) return load(); // somebody has changed the filters
    // Older runs that the reader has loaded stay.
    const known = new Set(page.runs.map((/** @type {Run} */ r) => r.runId)), oldest = page.runs.at(-1)?.startedAt ?? Infinity;
    const older = page.nextCursor ? runs.filter((r) => !known.has(r.runId) && r.startedAt <= oldest) : [];
    if (older.length === 0) cursor = page.nextCursor;
    runs = [...page.runs, ...older];
    frame.draw();
  };
  const older = async () => {
    const page = await get(path(cursor));
    runs = [...runs, ...page.runs];
    cursor = page.nextCursor;
    frame.draw();
  };
  /** @param {string} name @param {string} value */
  const filter = (name, value) => {
    if (value) query.set(name, value); else query.delete(name);
    history.replaceState(null, "", location.pathname + (query.size > 0 ? `?${query}` : ""));
    runs = [];
    load().catch(frame.fail);
  };

  frame.show("Runs", () => html`
    <div class="bar"><h1>Runs</h1>
      <div class="choices" role="group" aria-label="Status">${["", ...statuses].map((s) => html`<button aria-pressed=${String((query.get("status") ?? "") === s)}
        @click=${() => filter("status", s)}>${s || "all"}</button>`)}</div>
      <select aria-label="Waits for" @change=${(/** @type {Event} */ e) => filter("wait", /** @type {HTMLSelectElement} */ (e.target).value)}>
        <option value="">Waits for…</option>${Object.entries(waits).map(([value, words]) => html`<option value=${value} ?selected=${query.get("wait") === value}>Waits for ${words}</option>`)}</select>
      <input aria-label="Run id begins with" placeholder="Run id begins with…" .value=${query.get("prefix") ?? ""}
        @input=${(/** @type {InputEvent} */ e) => filter("prefix", /** @type {HTMLInputElement} */ (e.target).value)}>
      <span class="space"></span>${copyCurl(() => curl(path()))}</div>
    ${Object.entries(linked).map(([name, words]) => query.get(name) ? html`<p class="filter">Only ${words}
      <b>${query.get(name)}</b> <button class="quiet" @click=${() => filter(name, "")}>Show all</button></p>` : nothing)}
    ${runs.length > 0 ? html`<table class="list" aria-label="Runs">
      <thead><tr><th scope="col">Run</th><th scope="col">Status</th><th scope="col" class="wider">Holder</th>${summaryHeads}<th scope="col" class="number wider">Events</th><th scope="col" class="number wide">Lasted</th><th scope="col">Last event</th></tr></thead>
      <tbody>${repeat(runs, (r) => r.runId, (r) => row(r, changed.has(r.runId)))}</tbody></table>` : html`<div class="empty">${query.size > 0 ? "No run matches."
        : html`No run yet. <code>runlog demo</code> shows one, and this command begins one:<pre>${curl("/v1/runs/hello/events", '[{"type":"RUN_STARTED"}]')}</pre>`}</div>`}
    ${cursor ? html`<button @click=${() => older().catch(frame.fail)}>Older runs</button>` : nothing}`);

  const reload = soon(load, frame.fail);
  await followChanges(frame, ({ runId }) => {
    changed.add(runId);
    setTimeout(() => { changed.delete(runId); frame.draw(); }, 2000);
    reload();
  });
  await load();
  setInterval(() => {
    if (document.hidden) return;
    frame.draw(); // times count up
    if (runs.some((r) => !r.ended)) reload(); // an event is no change
  }, 5000);
}

/** @param {Run} r @param {boolean} changed */
function row(r, changed) {
  const quiet = Date.now() - r.updatedAt, lease = r.lease, ms = lasted(r, Date.now()), detail = waitDetail(r);
  return html`<tr data-run-id=${r.runId} data-status=${r.status} data-changed=${String(changed)}>
    ${named(`/ui/runs/${encodeURIComponent(r.runId)}`, r.runId, r.summary, html`${r.threadId === r.runId ? nothing
      : html`<a class="thread" href="/ui/threads/${encodeURIComponent(r.threadId)}" aria-label="Thread ${r.threadId}">${r.threadId}</a>`}${agentLink(r)}${relatives(r)}`)}
    <td>${status(r)}${detail ? html`<span class="below detail" title=${detail}>${detail}</span>` : nothing}</td>
    <td class="ids wider">${lease && (!r.wait || r.wait.for === "host" || lease.state === "lapsed") ? html`${epochMark(r.epoch)} ${lease.holder}${r.ended || lease.state === "held" ? nothing : html` <b class="warn">${lease.state === "lapsed" ? "expired" : lease.state}</b>`}` : html`<span class="dim">–</span>`}</td>
    ${summaryCells(r.summary)}
    <td class="number wider">${number(r.tail)}</td>
    <td class="number wide">${ms === undefined ? html`<span class="dim">–</span>` : duration(ms)}</td>
    <td>${!r.ended && !r.wait && quiet >= silent ? html`<span class="warn">silent for ${roughly(quiet)}</span>` : ago(r.updatedAt)}</td></tr>`;
}
