// The list of runs. Its query has the filters of GET /v1/runs.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { BulkActions } from "./bulk/dialog.js";
import { FailureCauses } from "./list-failure-causes.js";
import { copyCurl, curl } from "./copy-button.js";
import { Filters, ofRuns } from "./search/filters.js";
import { threadsLink } from "./search/threads-by-metadata.js";
import { authorization } from "./api/credential.js";
import { readsWithoutWrite } from "./api/permissions.js";
import { wakeOnChanges } from "./api/change-feed.js";
import { summaryHeads } from "./list-cells.js";
import { waits } from "./wait-status.js";
import { PagedList } from "./paged-list.js";
import { runRow } from "./run-list-row.js";

/** @import { Frame, Run } from "./types.d.ts" */

// The filters of this view. The type `Route` in search/filters.js explains the fields.
const route = {
  chipLabels: ofRuns,
  hidesChildren: true,
  filtersWithControls: ["status", "prefix", "wait"],
  defaultPeriod: "all",
};
const statuses = ["running", "waiting", "completed", "failed", "lost", "cancelled"];

const interruptsNote = html`<p class="dim" role="note">These runs stay in the list after a decision. <a
  href="/ui/interrupts">Interrupts</a> has those that still need one.</p>`;

const hiddenExceptionsNote = html`<p class="note" role="note">Exceptions are hidden from your key or ticket where it
  lacks the permission <code>write</code>. Those runs do not match this cause.</p>`;

/** @param {string | null} cause the filter, as CODE:EXCEPTION */
const namesException = (cause) => /:./s.test(cause ?? "");

/** How long the row of a changed run is highlighted. */
const highlightMs = 2000;
const pollMs = 5000;

/**
 * Shows the list, and keeps it up to date.
 * @param {Frame} frame the web UI around this view. `frame.draw` draws the view again, and `frame.fail` shows an error
 */
export function open(frame) {
  const view = new RunListView(frame);
  frame.show(
    "Runs",
    () => view.draw(),
    () => view.bulk.drawn(), // after each drawing: opens or closes the dialog of an action on many runs
  );
  wakeOnChanges(view.follower, (change) => change && view.highlight(change.runId));
}

class RunListView {
  /** @type {Set<string>} */
  #highlightedIds = new Set();

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    this.causes = new FailureCauses(frame.draw);
    this.bulk = new BulkActions(frame);
    /** @type {PagedList<Run>} */
    this.list = new PagedList(
      "runs",
      (run) => run.runId,
      (run) => run.startedAt,
    );
    this.filters = new Filters(frame.query, route, () => {
      this.list.clear();
      frame.draw();
      this.follower.reload();
    });
    this.follower = frame.follow(() => this.#load(), { everyMs: pollMs });
  }

  get #path() {
    return `/v1/runs?${new URLSearchParams([...this.filters.forRequest(), ["summary", "true"]])}`;
  }

  async #load() {
    await this.list.load(this.#path);
    this.causes.read(this.list.rows ?? []); // loads the exceptions of the failed runs, which the API's list lacks
  }

  /** @param {string} runId */
  highlight(runId) {
    this.#highlightedIds.add(runId);
    setTimeout(() => {
      this.#highlightedIds.delete(runId);
      this.frame.draw();
    }, highlightMs);
  }

  draw() {
    const { frame, filters, bulk, list } = this;
    const loadOlder = () => {
      list.includeOlder();
      this.follower.reload();
    };
    // `filters.others` draws the filters that have no control in the toolbar.
    return html`
    ${this.#toolbar()}
    ${filters.others()}${threadsLink(frame.query)}${bulk.dialog()}
    ${frame.query.get("status") === "waiting" ? interruptsNote : nothing}
    ${namesException(frame.query.get("cause")) && readsWithoutWrite() ? hiddenExceptionsNote : nothing}
    ${this.#table()}
    ${list.hasMore ? html`<button @click=${loadOlder}>Older runs</button>` : nothing}`;
  }

  #toolbar() {
    const { frame, filters, bulk } = this;
    const { query } = frame;
    const onWaitChange = (/** @type {Event} */ e) =>
      filters.set({ wait: /** @type {HTMLSelectElement} */ (e.target).value });
    const waitOptions = Object.entries(waits).map(
      ([value, words]) =>
        html`<option value=${value} ?selected=${query.get("wait") === value}>Waits for ${words}</option>`,
    );
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      filters.set({ prefix: /** @type {HTMLInputElement} */ (e.target).value });
    const statusButtons = ["", ...statuses].map((value) => this.#statusButton(value));
    const bulkButtons = bulk.buttons(() => filters.forRequest());
    return html`<div class="bar"><h1>Runs</h1>
      <div class="choices" role="group" aria-label="Status">${statusButtons}</div>
      <select aria-label="Waits for" @change=${onWaitChange}>
        <option value="">Waits for…</option>${waitOptions}</select>
      <input aria-label="Run id begins with" placeholder="Run id begins with…" .value=${query.get("prefix") ?? ""}
        @input=${onPrefixInput}>
      ${filters.periodMenu()}${filters.children()}${filters.toggle(frame.draw)}<div
        class="actions">${bulkButtons}${copyCurl(() => curl(this.#path))}</div></div>`;
  }

  /** @param {string} value "" for all statuses */
  #statusButton(value) {
    const title = value === "running" ? "All open runs, also those that wait for a host" : nothing;
    const label = value === "waiting" ? "ended with an interrupt" : value || "all";
    return html`<button aria-pressed=${String((this.frame.query.get("status") ?? "") === value)}
      title=${title} @click=${() => this.filters.set({ status: value })}>${label}</button>`;
  }

  #table() {
    const runs = this.list.rows;
    if (!runs) return html`<p class="empty">Loading…</p>`;
    if (runs.length === 0) return html`<div class="empty">${this.#emptyText()}</div>`;
    const rows = repeat(
      runs,
      (r) => r.runId,
      (r) => runRow(r, this.#highlightedIds.has(r.runId), this.causes.of(r)),
    );
    return html`<table class="list" aria-label="Runs">
      <thead><tr><th scope="col">Run</th><th scope="col">Agent</th><th scope="col">Status</th>${summaryHeads}<th
        scope="col" class="number wider">Events</th><th scope="col" class="number wide">Lasted</th><th
        scope="col">Last event</th></tr></thead>
      <tbody>${rows}</tbody></table>`;
  }

  #emptyText() {
    if (this.list.hasMore) return "None of the newest runs matches.";
    if (this.frame.query.size > 0) return "No run matches.";
    const command = curl("/v1/runs/hello/events", '[{"type":"RUN_STARTED"}]');
    return html`No run yet. This command shows a run whose host dies:<pre>${demoCommand()}</pre>
      <p>And this one begins a run:</p><pre>${command}</pre>`;
  }
}

function demoCommand() {
  // The brackets of an IPv6 address are a pattern for a shell.
  const server = location.origin.includes("[") ? `'${location.origin}'` : location.origin;
  return `runlog demo --server ${server}${authorization().authorization ? " --access operator.json" : ""}`;
}
