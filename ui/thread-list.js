// The list of threads, the latest activity first. Its query has the filters of GET /v1/threads.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { copyCurl, curl } from "./copy-button.js";
import { Filters } from "./search/filters.js";
import { runsWithMetadata, threadsOf } from "./search/threads-by-metadata.js";
import { titleIn } from "./metadata-chips.js";
import { followChanges, throttled } from "./api/change-feed.js";
import { get, withCursor } from "./api/request.js";
import { agentCell, titleCell, summaryCells, summaryHeads } from "./list-cells.js";
import { ago, number } from "./text/format.js";

/** @import { Frame, Metadata, Run, Summary } from "./types.d.ts" */

/**
 * @typedef {{threadId: string, agent?: string, runs: number, activeRuns: string[], lastActivity: number, summary?:
 *   Summary, metadata?: Metadata}} Row
 */

/** @param {Row} t */
const threadRow = (t) => {
  const nameCell = titleCell(`/ui/threads/${encodeURIComponent(t.threadId)}`, t.threadId, {
    title: titleIn(t.metadata) || t.summary?.title,
  });
  return html`<tr data-thread-id=${t.threadId}>
        ${nameCell}
        ${agentCell(t.agent)}<td class="number wide">${number(t.runs)}</td>
        ${summaryCells(t.summary)}
        <td class="ids wide">${t.activeRuns.map(
          (id) => html`<a
          href="/ui/runs/${encodeURIComponent(id)}">${id}</a> `,
        )}</td>
        <td>${ago(t.lastActivity)}</td></tr>`;
};

/** @param {Frame} frame */
export async function open(frame) {
  const { query } = frame;
  /** @type {Row[] | undefined} */
  let threads;
  /** @type {string | undefined} the request for the next page */
  let next;
  /** @type {Run[]} */
  let runs = [];
  let filterVersion = 0;
  const path = () =>
    `/v1/threads?${new URLSearchParams([...filters.forRequest(), ["summary", "true"], ["limit", "100"]])}`;
  /**
   * @param {string} requestPath
   * @param {Row[]} before
   */
  const read = async (requestPath, before) => {
    const versionAtStart = filterVersion;
    const [page, labelled] = await Promise.all([get(requestPath), runsWithMetadata(filters.forRequest())]);
    if (versionAtStart !== filterVersion) return; // somebody has changed the filters
    runs = labelled;
    threads = [...before, ...page.threads];
    next = withCursor(requestPath, page.nextCursor);
    frame.draw();
  };
  const load = () => read(path(), []);
  const older = () => read(next ?? "", threads ?? []);
  const filters = new Filters(query, { labels: {}, controlled: ["prefix"], hidesChildren: true, usual: "all" }, () => {
    filterVersion++;
    threads = undefined;
    next = undefined;
    frame.draw();
    load().catch(frame.fail);
  });

  const emptyText = () => {
    if (next) return "None of the newest threads matches.";
    return query.size > 0 ? "No thread matches." : "No thread yet.";
  };
  const table = () => {
    if (!threads) return html`<p class="empty">Loading…</p>`;
    if (threads.length === 0) return runs.length > 0 ? nothing : html`<p class="empty">${emptyText()}</p>`;
    return html`<table class="list" aria-label="Threads">
      <thead><tr><th scope="col">Thread</th><th scope="col">Agent</th><th scope="col"
        class="number wide">Runs</th>${summaryHeads}<th scope="col" class="wide">Open run</th><th
        scope="col">Last activity</th></tr></thead>
      <tbody>${repeat(threads, (t) => t.threadId, threadRow)}</tbody></table>`;
  };

  frame.show("Threads", () => {
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      filters.set({ prefix: /** @type {HTMLInputElement} */ (e.target).value });
    return html`
    <div class="bar"><h1>Threads</h1>
      <input aria-label="Thread id begins with" placeholder="Thread id begins with…" .value=${query.get("prefix") ?? ""}
        @input=${onPrefixInput}>
      ${filters.periodMenu()}${filters.children()}${filters.toggle(frame.draw)}<span
        class="space"></span>${copyCurl(() => curl(path()))}</div>
    ${filters.others()}
    ${table()}
    ${next ? html`<button @click=${() => older().catch(frame.fail)}>Older threads</button>` : nothing}
    ${threads ? threadsOf(runs, threads) : nothing}`;
  });
  await followChanges(frame, throttled(load, frame.fail));
  await load();
}
