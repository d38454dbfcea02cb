// The view that lists the interrupts of all threads. The URL's query has the filters of GET /v1/interrupts.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "../copy-button.js";
import { wakeOnChanges } from "../api/change-feed.js";
import { rejectUnknownParameters } from "../search/filters.js";
import { decidedList, isDecided } from "./resolved-list.js";
import { InterruptCards } from "./cards.js";
import { readAgain } from "./list-loader.js";

/** @import { Frame } from "../types.d.ts" */
/** @import { LoadedInterrupts } from "./list-loader.js" */

/**
 * The statuses of the API, with their words.
 * @type {{[status: string]: string}}
 */
const statuses = { pending: "open", expired: "expired", resolved: "resolved", cancelled: "cancelled" };

/** How many interrupts are loaded at first, and with each click. */
const pageSize = 50;

const pollMs = 5000;

/** @param {Frame} frame */
export function open(frame) {
  rejectUnknownParameters(frame.query, (name) => name === "status" || name === "prefix");
  const view = new InterruptListView(frame);
  frame.show("Interrupts", () => view.draw());
  wakeOnChanges(view.follower, (change) => view.threadChanged(change?.threadId));
}

class InterruptListView {
  /** @type {LoadedInterrupts | undefined} */
  #loaded;
  #limit = pageSize;
  /** @type {Set<string | undefined>} the threads whose outcomes can be out of date. undefined stands for all */
  #changedThreads = new Set();

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    this.cards = new InterruptCards(
      frame,
      () => this.follower.reload(),
      () => {}, // the list stays open
    );
    this.follower = frame.follow(() => this.#load(), { everyMs: pollMs });
  }

  get #status() {
    return this.frame.query.get("status") || "pending";
  }

  get #path() {
    const filters = new URLSearchParams({ status: this.#status });
    const prefix = this.frame.query.get("prefix");
    if (prefix) filters.set("prefix", prefix);
    return `/v1/interrupts?${filters}`;
  }

  /** @param {string | undefined} threadId */
  threadChanged(threadId) {
    this.#changedThreads.add(threadId);
  }

  async #load() {
    const path = this.#path;
    const changed = this.#changedThreads;
    this.#changedThreads = new Set();
    const hasChanged = (/** @type {string} */ id) => changed.has(id) || changed.has(undefined);
    try {
      const loaded = await readAgain(path, this.#limit, this.#loaded?.entries ?? [], hasChanged);
      if (path === this.#path) this.#loaded = loaded;
    } catch (e) {
      for (const id of changed) this.#changedThreads.add(id);
      throw e;
    }
  }

  #loadMore() {
    this.#limit = (this.#loaded?.entries.length ?? 0) + pageSize;
    this.follower.reload();
  }

  /**
   * @param {string} name
   * @param {string} value "" removes the filter
   */
  #setFilter(name, value) {
    const { query } = this.frame;
    if (value) query.set(name, value);
    else query.delete(name);
    history.replaceState(null, "", location.pathname + (query.size > 0 ? `?${query}` : ""));
    this.#loaded = undefined;
    this.#limit = pageSize;
    this.frame.draw();
    this.follower.reload();
  }

  draw() {
    const statusButtons = Object.entries(statuses).map(
      ([value, words]) => html`<button aria-pressed=${String(this.#status === value)}
        @click=${() => this.#setFilter("status", value === "pending" ? "" : value)}>${words}</button>`,
    );
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      this.#setFilter("prefix", /** @type {HTMLInputElement} */ (e.target).value);
    return html`<section class="inbox">
    <div class="bar"><h1>Interrupts</h1>
      <div class="choices" role="group" aria-label="Status">${statusButtons}</div>
      <input aria-label="Thread id begins with" placeholder="Thread id begins with…" .value=${this.frame.query.get("prefix") ?? ""}
        @input=${onPrefixInput}>
      <span class="space"></span>${copyCurl(() => curl(this.#path))}</div>
    ${this.#list()}
    ${this.cards.sentNote()}</section>`;
  }

  #list() {
    if (!this.#loaded) return html`<p class="empty">Loading…</p>`;
    const { entries, more } = this.#loaded;
    const openCards = this.cards.draw(entries.filter((entry) => !isDecided(entry)));
    return html`${openCards}${decidedList(entries.filter(isDecided))}
      ${entries.length > 0 ? nothing : html`<p class="empty">There is no ${statuses[this.#status]} interrupt.</p>`}
      ${more ? html`<button @click=${() => this.#loadMore()}>More interrupts</button>` : nothing}`;
  }
}
