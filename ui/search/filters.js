// The filters that the lists, a search and the statistics share. The web UI's query has those of the API, and "last"
// for a period that ends now, as in `?last=7d`.
//
// Older nodes lack some filters. A cluster's "level" is the version of the rules that all its nodes use. A cluster is
// "upgraded" if its level is high enough for the filters by agent, time and metadata on every route.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { changesLevel, hasLevel, isUpgraded, lifetimesLevel, needsUpgrade } from "../api/permissions.js";
import { dateAndTime, duration } from "../text/format.js";

const hour = 3_600_000;

/** @type {{[last: string]: {name: string, ms: number}}} */
const periods = {
  "1h": { name: "1 hour", ms: hour },
  "24h": { name: "24 hours", ms: 24 * hour },
  "7d": { name: "7 days", ms: 7 * 24 * hour },
  "30d": { name: "30 days", ms: 30 * 24 * hour },
  all: { name: "any time", ms: Infinity },
};

const metadata = "metadata.";

/** The filters that every route has in an upgraded cluster, beside those for metadata. */
const shared = { agent: "agent", since: "since", until: "until" };

/**
 * The filters that need more than an upgraded cluster, with the level that each needs.
 * @type {{[name: string]: number | undefined}}
 */
const levels = { threadPrefix: changesLevel, minDurationMs: lifetimesLevel };

/** The list of runs hides child runs by default, unless the query has one of these filters. */
const filtersThatShowChildren = ["callerRunId", "threadId", "agent", "wait", "holder"];

/**
 * @typedef {object} Route describes the filters of the API route that a view reads
 * @property {{[name: string]: string}} labels the words for the filters that are shown as chips. A chip has a button
 *   that removes its filter
 * @property {string[]} [controlled] the filters for which the view has its own controls
 * @property {boolean} [hidesChildren] child runs are hidden, unless the user asks for them or they have failed
 * @property {string} usual the period that the API uses if a request names none, as a key of `periods`
 */

/** The filters by the thread of a run. */
export const ofThread = { threadId: "thread", threadPrefix: "threads that begin with" };

/** The filters of a search and of the statistics. */
export const ofEvents = {
  prefix: "ids that begin with",
  ...ofThread,
  status: "status",
  tool: "runs that called",
  since: "since",
  until: "until",
};

/**
 * The value of a filter, as its chip shows it.
 * @param {string} name
 * @param {string} value
 */
function formatValue(name, value) {
  if (name === "since" || name === "until") return dateAndTime(Number(value));
  return name === "minDurationMs" ? duration(Number(value)) : value;
}

/** Holds the filters of a view in the URL's query, and draws their controls. */
export class Filters {
  #adding = false;

  /**
   * @param {URLSearchParams} query
   * @param {Route} route
   * @param {() => void} changed
   */
  constructor(query, { labels, controlled = [], hidesChildren = false, usual }, changed) {
    this.hidesChildren = hidesChildren && hasLevel(lifetimesLevel);
    this.query = query;
    this.labels = labels;
    this.controlled = controlled;
    this.usual = usual;
    this.changed = changed;
  }

  /** The chosen period as a key of `periods`, or "" if the query has a fixed time in `since`. */
  get last() {
    const last = this.query.get("last") ?? "";
    if (this.query.get("since")) return "";
    return Object.hasOwn(periods, last) ? last : this.usual;
  }

  /**
   * The words for a filter, or undefined for another parameter.
   * @param {string} name
   * @returns {string | undefined}
   */
  #label(name) {
    if (name.startsWith(metadata)) return `${name.slice(metadata.length)} =`;
    return new Map(Object.entries({ ...shared, ...this.labels })).get(name);
  }

  /**
   * Reports whether the cluster supports a filter. An older node would ignore it, and return too much.
   * @param {string} name
   */
  #works(name) {
    if (levels[name]) return hasLevel(levels[name]);
    return isUpgraded() || Object.hasOwn(this.labels, name) || this.controlled.includes(name);
  }

  /** The filters that are set in the query, as [name, value]. An empty value counts only for metadata. */
  #filtersInQuery() {
    return [...this.query].filter(
      ([name, value]) => name.startsWith(metadata) || (value && (this.#label(name) || this.controlled.includes(name))),
    );
  }

  /** The query for a request that is sent now. */
  forRequest() {
    const { last } = this;
    const query = new URLSearchParams(this.#filtersInQuery().filter(([name]) => this.#works(name)));
    if (last && last !== this.usual && this.#works("since"))
      query.set("since", String(Math.max(0, Date.now() - periods[last].ms)));
    // With children=failed, the API lists a child only if it has failed or is lost.
    if (this.hidesChildren && !this.#showsChildren) query.set("children", "failed");
    return query;
  }

  get #showsChildren() {
    return this.query.has("children")
      ? this.query.get("children") === "all"
      : filtersThatShowChildren.some((name) => this.query.has(name));
  }

  /** The button that shows all children. */
  children() {
    if (!this.hidesChildren) return nothing;
    return html`<button class="toggle" aria-pressed=${String(this.#showsChildren)}
      title="Sub-agents and deferred work. Those that have failed are always listed"
      @click=${() => this.set({ children: this.#showsChildren ? "failed" : "all" })}>Children</button>`;
  }

  /**
   * The query for a link to another page with the same filters.
   * @param {{[name: string]: string}} more
   */
  forLink(more) {
    return new URLSearchParams({
      ...Object.fromEntries(this.#filtersInQuery()),
      ...(this.last && { last: this.last }),
      ...more,
    });
  }

  /**
   * Changes the address.
   * @param {{[name: string]: string}} values "" removes a filter
   */
  set(values) {
    for (const [name, value] of Object.entries(values))
      if (value) this.query.set(name, value);
      else this.query.delete(name);
    history.replaceState(null, "", location.pathname + (this.query.size > 0 ? `?${this.query}` : ""));
    this.changed();
  }

  /** @param {string} last */
  #choose(last) {
    this.set({ last: last === this.usual ? "" : last, since: "", until: "" });
  }

  /** The buttons that choose a period. */
  periods() {
    const buttons = Object.entries(periods).map(
      ([last, { name }]) => html`<button
      aria-pressed=${String(last === this.last)} @click=${() => this.#choose(last)}>${name}</button>`,
    );
    return html`<div class="choices" role="group" aria-label="Period">${buttons}</div>`;
  }

  /** The same choice in less space. */
  periodMenu() {
    if (!this.#works("since")) return nothing;
    const onChange = (/** @type {Event} */ e) => this.#choose(/** @type {HTMLSelectElement} */ (e.target).value);
    const options = Object.entries(periods).map(
      ([last, { name }]) =>
        html`<option value=${last}
          .selected=${last === this.last}>${last === "all" ? "Any time" : `Last ${name}`}</option>`,
    );
    return html`<select aria-label="Period" @change=${onChange}>
      <option value="" hidden .selected=${this.last === ""}>Period…</option>
      ${options}</select>`;
  }

  /**
   * The button that shows the form for further filters.
   * @param {() => void} draw
   */
  toggle(draw) {
    if (!isUpgraded()) return nothing;
    const toggleForm = () => {
      this.#adding = !this.#adding;
      draw();
    };
    return html`<button aria-expanded=${String(this.#adding)} @click=${toggleForm}>More filters</button>`;
  }

  /** Draws the filters without a control of their own: their chips, their form, and warnings for unsupported ones. */
  others() {
    const named = this.#filtersInQuery().filter(([name]) => !this.controlled.includes(name));
    const working = named.filter(([name]) => this.#works(name));
    const ignored = [
      ...named.map(([name]) => name).filter((name) => !this.#works(name)),
      ...(this.last && this.last !== this.usual && !this.#works("since") ? ["last"] : []),
    ];
    const chips = working.map(
      ([name, value]) => html`<span class="chip">${this.#label(name)}
        <b>${formatValue(name, value)}</b>
        <button class="quiet" aria-label="Remove the filter: ${this.#label(name)}"
          @click=${() => this.set({ [name]: "" })}>×</button></span>`,
    );
    const warnings = ignored.map(
      (name) =>
        html`<p class="note" role="alert">${needsUpgrade(`The filter ${name} is not applied. It`, levels[name])}</p>`,
    );
    return html`${this.#adding ? this.#form() : nothing}
      ${warnings}
      ${working.length === 0 ? nothing : html`<p class="filter">Only ${chips}</p>`}`;
  }

  #form() {
    /** @param {SubmitEvent} e */
    const submit = (e) => {
      e.preventDefault();
      const form = new FormData(/** @type {HTMLFormElement} */ (e.target));
      const text = (/** @type {string} */ name) => String(form.get(name) ?? "");
      const time = (/** @type {string} */ name) => text(name) && String(Math.max(0, new Date(text(name)).getTime()));
      if (text("name")) this.query.set(metadata + text("name"), text("value"));
      if (text("seconds")) this.query.set("minDurationMs", String(Math.round(1000 * Number(text("seconds")))));
      this.#adding = false;
      this.set(
        Object.fromEntries(
          [
            ["threadPrefix", text("threadPrefix")],
            ["agent", text("agent")],
            ["since", time("since")],
            ["until", time("until")],
          ].filter(([, value]) => value),
        ),
      );
    };
    const threadField =
      this.labels.threadPrefix && this.#works("threadPrefix")
        ? html`<label>Thread id begins with <input name="threadPrefix" spellcheck="false"></label>`
        : nothing;
    const durationField =
      this.labels.minDurationMs && this.#works("minDurationMs")
        ? html`<label>Duration in seconds, at least <input name="seconds" type="number" min="0" step="any"></label>`
        : nothing;
    return html`<form class="more-filters" aria-label="More filters" @submit=${submit}>
      ${threadField}
      <label>Agent <input name="agent" spellcheck="false"></label>
      <label>Metadata name <input name="name" spellcheck="false"></label>
      <label>Metadata value <input name="value" spellcheck="false"></label>
      ${durationField}
      <label>Since <input name="since" type="datetime-local"></label>
      <label>Until <input name="until" type="datetime-local"></label>
      <button class="primary">Apply</button></form>`;
  }
}
