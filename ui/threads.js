// The list of threads, the latest activity first.
import { html, nothing } from "./vendor/lit-html/lit-html.js";
import { repeat } from "./vendor/lit-html/directives/repeat.js";
import { copyCurl, curl } from "./copy.js";
import { followChanges, soon } from "./node/changes.js";
import { get } from "./node/request.js";
import { named, summaryCells, summaryHeads } from "./summary.js";
import { ago, number } from "./text/words.js";

/** @import { Frame, Summary } from "./types.d.ts" */

/** @typedef {{threadId: string, runs: number, activeRuns: string[], lastActivity: number, summary?: Summary}} Row */

/** @param {Frame} frame */
export async function open(frame) {
  const { query } = frame;
  /** @type {Row[]} */
  let threads = [];
  /** @type {string | undefined} */
  let cursor;
  /** @param {string} [cursor] */
  const path = (cursor) => `/v1/threads?${new URLSearchParams([["prefix", query.get("prefix") ?? ""], ["summary", "true"], ["limit", "100"], ["cursor", cursor ?? ""]].filter(([, v]) => v))}`;
  const load = async () => {
    ({ threads, nextCursor: cursor } = await get(path()));
    frame.draw();
  };
  const older = async () => {
    const page = await get(path(cursor));
    threads = [...threads, ...page.threads];
    cursor = page.nextCursor;
    frame.draw();
  };
  /** @param {InputEvent} e */
  const filter = (e) => {
    const { value } = /** @type {HTMLInputElement} */ (e.target);
    if (value) query.set("prefix", value); else query.delete("prefix");
    history.replaceState(null, "", location.pathname + (query.size > 0 ? `?${query}` : ""));
    load().catch(frame.fail);
  };

  frame.show("Threads", () => html`
    <div class="bar"><h1>Threads</h1>
      <input aria-label="Thread id begins with" placeholder="Thread id begins with…" .value=${query.get("prefix") ?? ""} @input=${filter}>
      <span class="space"></span>${copyCurl(() => curl(path()))}</div>
    ${threads.length > 0 ? html`<table class="list" aria-label="Threads">
      <thead><tr><th scope="col">Thread</th><th scope="col" class="number wide">Runs</th>${summaryHeads}<th scope="col" class="wide">Open run</th><th scope="col">Last activity</th></tr></thead>
      <tbody>${repeat(threads, (t) => t.threadId, (t) => html`<tr data-thread-id=${t.threadId}>
        ${named(`/ui/threads/${encodeURIComponent(t.threadId)}`, t.threadId, t.summary)}
        <td class="number wide">${number(t.runs)}</td>
        ${summaryCells(t.summary)}
        <td class="ids wide">${t.activeRuns.map((id) => html`<a href="/ui/runs/${encodeURIComponent(id)}">${id}</a> `)}</td>
        <td>${ago(t.lastActivity)}</td></tr>`)}</tbody></table>` : html`<p class="empty">${query.get("prefix") ? "No thread matches." : "No thread yet."}</p>`}
    ${cursor ? html`<button @click=${() => older().catch(frame.fail)}>Older threads</button>` : nothing}`);
  await followChanges(frame, soon(load, frame.fail));
  await load();
}
