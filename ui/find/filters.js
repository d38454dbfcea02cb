// The filters that a search and the statistics share. The page's query has those of the API, and "last" for a period
// that ends now.
import { html, nothing } from "../vendor/lit-html/lit-html.js";
import { dateAndTime } from "../text/words.js";

const hour = 3_600_000;

/** @type {{[last: string]: {name: string, ms: number}}} */
const periods = {
  "1h": { name: "1 hour", ms: hour },
  "24h": { name: "24 hours", ms: 24 * hour },
  "7d": { name: "7 days", ms: 7 * 24 * hour },
  "30d": { name: "30 days", ms: 30 * 24 * hour },
  all: { name: "any time", ms: Infinity },
};

const labels = { prefix: "ids that begin with", threadId: "thread", status: "status", tool: "runs that called", since: "since", until: "until" };

export class Filters {
  /** @param {URLSearchParams} query @param {string} usual the period of the API if a request names none @param {() => void} changed */
  constructor(query, usual, changed) {
    this.query = query;
    this.usual = usual;
    this.changed = changed;
  }

  /** The chosen period, or "" if the query has a time of its own. */
  get last() {
    const last = this.query.get("last") ?? "";
    return this.query.get("since") ? "" : Object.hasOwn(periods, last) ? last : this.usual;
  }

  /** The filters that the query names. */
  #named() { return Object.keys(labels).flatMap((name) => this.query.get(name) ? [[name, this.query.get(name) ?? ""]] : []); }

  /** The query for a request that is sent now. */
  forRequest() {
    const { last } = this, query = new URLSearchParams(this.#named());
    if (last && last !== this.usual) query.set("since", String(Math.max(0, Date.now() - periods[last].ms)));
    return query;
  }

  /** The query for a link to another page with the same filters. @param {{[name: string]: string}} more */
  forLink(more) { return new URLSearchParams({ ...Object.fromEntries(this.#named()), ...(this.last && { last: this.last }), ...more }); }

  /** @param {{[name: string]: string}} values "" removes a filter */
  #set(values) {
    for (const [name, value] of Object.entries(values)) if (value) this.query.set(name, value); else this.query.delete(name);
    history.replaceState(null, "", location.pathname + (this.query.size > 0 ? `?${this.query}` : ""));
    this.changed();
  }

  /** The buttons that choose a period. */
  periods() {
    return html`<div class="choices" role="group" aria-label="Period">${Object.entries(periods).map(([last, { name }]) => html`<button
      aria-pressed=${String(last === this.last)} @click=${() => this.#set({ last: last === this.usual ? "" : last, since: "", until: "" })}>${name}</button>`)}</div>`;
  }

  /** Names the other filters, each with a button that removes it. */
  others() {
    const named = this.#named();
    return named.length === 0 ? nothing : html`<p class="filter">Only ${named.map(([name, value]) => {
      const label = labels[/** @type {keyof typeof labels} */ (name)];
      return html`<span class="chip">${label} <b>${name === "since" || name === "until" ? dateAndTime(Number(value)) : value}</b>
        <button class="quiet" aria-label="Remove the filter: ${label}" @click=${() => this.#set({ [name]: "" })}>×</button></span>`;
    })}</p>`;
  }
}
