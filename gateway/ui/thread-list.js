// The list of threads, the latest activity first. Its query has the filters of GET /v1/threads.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { copyCurl, curl } from "./copy-button.js";
import { Filters, ofThreads } from "./search/filters.js";
import { runsWithMetadata, threadsOf } from "./search/threads-by-metadata.js";
import { titleIn } from "./metadata-chips.js";
import { wakeOnChanges } from "./api/change-feed.js";
import { PagedList } from "./paged-list.js";
import { agentCell, summaryCells, summaryHeads, titleCell } from "./list-cells.js";
import { ago, number } from "./text/format.js";

/** @import { Frame, Metadata, Run, Summary } from "./types.d.ts" */

/**
 * @typedef {object} Row a thread, as GET /v1/threads lists it
 * @property {string} threadId
 * @property {string} [agent]
 * @property {number} runs
 * @property {string[]} activeRuns
 * @property {number} lastActivity
 * @property {Summary} [summary]
 * @property {Metadata} [metadata]
 */

const pollMs = 5000;

/** @param {Frame} frame */
export function open(frame) {
  const view = new ThreadListView(frame);
  frame.show("Threads", () => view.draw());
  wakeOnChanges(view.follower);
}

class ThreadListView {
  /** @type {PagedList<Row>} */
  #list = new PagedList(
    "threads",
    (thread) => thread.threadId,
    (thread) => thread.lastActivity,
  );
  /**
   * A filter by metadata can also match the runs of a thread. Such threads get a second table, below the first.
   * @type {Run[]} the runs that match
   */
  #matchingRuns = [];

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    const route = { chipLabels: ofThreads, filtersWithControls: ["prefix"], hidesChildren: true, defaultPeriod: "all" };
    this.filters = new Filters(frame.query, route, () => this.#filtersChanged());
    this.follower = frame.follow(() => this.#load(), { everyMs: pollMs });
  }

  get #path() {
    return `/v1/threads?${new URLSearchParams([...this.filters.forRequest(), ["summary", "true"]])}`;
  }

  async #load() {
    const query = String(this.frame.query);
    const [matchingRuns] = await Promise.all([
      runsWithMetadata(this.filters.forRequest()),
      this.#list.load(this.#path),
    ]);
    if (query === String(this.frame.query)) this.#matchingRuns = matchingRuns;
  }

  #loadOlder() {
    this.#list.includeOlder();
    this.follower.reload();
  }

  #filtersChanged() {
    this.#list.clear();
    this.#matchingRuns = [];
    this.frame.draw();
    this.follower.reload();
  }

  draw() {
    const { frame, filters } = this;
    const { query } = frame;
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      filters.set({ prefix: /** @type {HTMLInputElement} */ (e.target).value });
    return html`
    <div class="bar"><h1>Threads</h1>
      <input aria-label="Thread id begins with" placeholder="Thread id begins with…" .value=${query.get("prefix") ?? ""}
        @input=${onPrefixInput}>
      ${filters.periodMenu()}${filters.children()}${filters.toggle(frame.draw)}<span
        class="space"></span>${copyCurl(() => curl(this.#path))}</div>
    ${filters.others()}
    ${this.#table()}
    ${this.#list.hasMore ? html`<button @click=${() => this.#loadOlder()}>Older threads</button>` : nothing}
    ${this.#list.rows ? threadsOf(this.#matchingRuns, this.#list.rows) : nothing}`;
  }

  #table() {
    const threads = this.#list.rows;
    if (!threads) return html`<p class="empty">Loading…</p>`;
    if (threads.length === 0)
      return this.#matchingRuns.length > 0 ? nothing : html`<p class="empty">${this.#emptyText()}</p>`;
    return html`<table class="list" aria-label="Threads">
      <thead><tr><th scope="col">Thread</th><th scope="col">Agent</th><th scope="col"
        class="number wide">Runs</th>${summaryHeads}<th scope="col" class="wide">Open run</th><th
        scope="col">Last activity</th></tr></thead>
      <tbody>${repeat(threads, (t) => t.threadId, threadRow)}</tbody></table>`;
  }

  #emptyText() {
    // A page can be empty and still have a next one, in which older threads may match.
    if (this.#list.hasMore) return "None of the newest threads matches.";
    return this.frame.query.size > 0 ? "No thread matches." : "No thread yet.";
  }
}

/** @param {Row} t */
const threadRow = (t) => {
  const nameCell = titleCell(`/ui/threads/${encodeURIComponent(t.threadId)}`, t.threadId, {
    title: titleIn(t.metadata) || t.summary?.title,
  });
  return html`<tr data-thread-id=${t.threadId}>
        ${nameCell}
        ${agentCell(t.agent)}<td class="number wide">${number(t.runs)}</td>
        ${summaryCells(t.summary, { threadId: t.threadId })}
        <td class="ids wide">${t.activeRuns.map(
          (id) => html`<a
          href="/ui/runs/${encodeURIComponent(id)}">${id}</a> `,
        )}</td>
        <td>${ago(t.lastActivity)}</td></tr>`;
};
