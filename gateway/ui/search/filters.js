// The filters that the lists, a search and the statistics share. They live in the address, and have the names that the
// API uses. Only `last` is the web UI's own: `?agent=billing&last=7d` becomes the request `?agent=billing&since=…`,
// with the time seven days ago.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { Problem } from "../api/request.js";
import { dateAndTime, duration } from "../text/format.js";
import { filterForm } from "./filter-form.js";

const hour = 3_600_000;

/** @type {{[last: string]: {name: string, ms: number}}} */
const periods = {
  "1h": { name: "1 hour", ms: hour },
  "24h": { name: "24 hours", ms: 24 * hour },
  "7d": { name: "7 days", ms: 7 * 24 * hour },
  "30d": { name: "30 days", ms: 30 * 24 * hour },
  all: { name: "any time", ms: Infinity },
};

const metadataPrefix = "metadata.";

/**
 * All filters that a page can show as a chip, besides those for metadata. "events" are a search and the statistics. An
 * address with a parameter that its page does not know is an error.
 * @type {{[name: string]: {label: string, of: ("runs" | "threads" | "events")[]}}}
 */
const knownFilters = {
  agent: { label: "agent", of: ["runs", "threads", "events"] },
  since: { label: "since", of: ["runs", "threads", "events"] },
  until: { label: "until", of: ["runs", "threads", "events"] },
  prefix: { label: "ids that begin with", of: ["runs", "threads", "events"] },
  status: { label: "status", of: ["runs", "events"] },
  threadId: { label: "thread", of: ["runs", "events"] },
  threadPrefix: { label: "threads that begin with", of: ["runs", "events"] },
  tool: { label: "runs that called", of: ["runs", "events"] },
  wait: { label: "runs that wait for", of: ["runs"] },
  holder: { label: "holder", of: ["runs"] },
  lease: { label: "lease", of: ["runs"] },
  callerRunId: { label: "children of", of: ["runs"] },
  parentRunId: { label: "runs that follow", of: ["runs"] },
  inheritMetadata: { label: "with their children and resumed runs", of: ["runs"] },
  minDurationMs: { label: "runs that lasted at least", of: ["runs"] },
  cause: { label: "cause", of: ["runs"] },
};

/** @param {"runs" | "threads" | "events"} kind */
const labelsOf = (kind) =>
  Object.fromEntries(
    Object.entries(knownFilters).flatMap(([name, { label, of }]) => (of.includes(kind) ? [[name, label]] : [])),
  );

export const ofRuns = labelsOf("runs");
export const ofThreads = labelsOf("threads");
export const ofEvents = labelsOf("events");

/** The words of a search and the grouping of the statistics. They are in the address, but are no filters. */
const parametersOfEvents = ["q", "by"];

/** The list of runs hides child runs by default, unless the query has one of these filters. */
const filtersThatShowChildren = ["callerRunId", "threadId", "agent", "wait", "holder"];

/**
 * @typedef {object} Route describes the filters of the API route that a view reads
 * @property {{[name: string]: string}} chipLabels the label of each filter that the route has. A filter without
 *   a control is shown as a chip, with a button that removes it
 * @property {string[]} [filtersWithControls] the filters for which the view has its own controls
 * @property {boolean} [hidesChildren] child runs are hidden, unless the user asks for them or they have failed
 * @property {string} defaultPeriod the period that the API uses if a request names none, as a key of `periods`
 */

/**
 * Throws if a page cannot use a parameter of its address. Without a misspelt filter, the page would show other runs than
 * the user has asked for, and "Cancel all" would end them.
 * @param {URLSearchParams} query
 * @param {(name: string) => boolean} isKnown
 */
export function rejectUnknownParameters(query, isKnown) {
  for (const name of query.keys()) {
    if (!isKnown(name)) throw badAddress(`This page has no filter “${name}”.`);
    if (query.getAll(name).length > 1) throw badAddress(`The filter “${name}” can have only one value.`);
  }
}

/**
 * @param {URLSearchParams} query
 * @param {string} name of a parameter that only the page reads, so that the node cannot reject it
 * @param {string[]} values
 */
function rejectUnknownValue(query, name, values) {
  const value = query.get(name);
  if (value && !values.includes(value)) throw badAddress(`The filter “${name}” must be one of: ${values.join(", ")}.`);
}

/** @param {string} mistake */
const badAddress = (mistake) => new Problem(400, { detail: `${mistake} Correct the address.` });

/**
 * The value of a filter, as its chip shows it.
 * @param {string} name
 * @param {string} value
 */
function formatValue(name, value) {
  if (name === "since" || name === "until") return dateAndTime(Number(value));
  if (name === "inheritMetadata") return value === "true" ? "" : value;
  return name === "minDurationMs" ? duration(Number(value)) : value;
}

/** Holds the filters of a view in the URL's query, and draws their controls. */
export class Filters {
  #isFormOpen = false;

  /**
   * @param {URLSearchParams} query
   * @param {Route} route
   * @param {() => void} changed
   */
  constructor(query, { chipLabels, filtersWithControls = [], hidesChildren = false, defaultPeriod }, changed) {
    this.hidesChildren = hidesChildren;
    this.query = query;
    this.chipLabels = chipLabels;
    this.filtersWithControls = filtersWithControls;
    this.defaultPeriod = defaultPeriod;
    this.changed = changed;
    const others = ["last", ...(hidesChildren ? ["children"] : parametersOfEvents)];
    rejectUnknownParameters(query, (name) => this.#label(name) !== undefined || others.includes(name));
    rejectUnknownValue(query, "last", Object.keys(periods));
    rejectUnknownValue(query, "children", ["all", "failed"]);
  }

  /** The chosen period as a key of `periods`, or "" if the query has a fixed time in `since`. */
  get last() {
    const last = this.query.get("last") ?? "";
    if (this.query.get("since")) return "";
    return Object.hasOwn(periods, last) ? last : this.defaultPeriod;
  }

  /** The chosen period, if a request must name it. Otherwise it is "". */
  get #unusualPeriod() {
    return this.last === this.defaultPeriod ? "" : this.last;
  }

  /**
   * The words for a filter, or undefined for another parameter.
   * @param {string} name
   * @returns {string | undefined}
   */
  #label(name) {
    if (name.startsWith(metadataPrefix) && name !== metadataPrefix) return `${name.slice(metadataPrefix.length)} =`;
    return Object.hasOwn(this.chipLabels, name) ? this.chipLabels[name] : undefined;
  }

  /** The filters that are set in the query, as [name, value]. An empty value counts only for metadata. */
  #filtersInQuery() {
    return [...this.query].filter(([name, value]) => {
      if (name.startsWith(metadataPrefix)) return true;
      return value !== "" && this.#label(name);
    });
  }

  /** The query for a request that is sent now. */
  forRequest() {
    const period = this.#unusualPeriod;
    const query = new URLSearchParams(this.#filtersInQuery());
    if (period) query.set("since", String(Math.max(0, Date.now() - periods[period].ms)));
    // With children=failed, the API lists a child only if it has failed or is lost.
    if (this.hidesChildren && !this.#showsChildren) query.set("children", "failed");
    return query;
  }

  get #showsChildren() {
    return this.query.has("children")
      ? this.query.get("children") === "all"
      : filtersThatShowChildren.some((name) => this.query.has(name));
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
   * Changes the filters.
   * @param {{[name: string]: string}} values "" removes a filter
   */
  set(values) {
    this.setInAddress(values);
    this.changed();
  }

  /**
   * Changes only the address. This is for a parameter that selects no other runs.
   * @param {{[name: string]: string}} values "" removes a parameter
   */
  setInAddress(values) {
    for (const [name, value] of Object.entries(values))
      if (value) this.query.set(name, value);
      else this.query.delete(name);
    history.replaceState(null, "", location.pathname + (this.query.size > 0 ? `?${this.query}` : ""));
  }

  /** @param {string} last */
  #choosePeriod(last) {
    this.set({ last: last === this.defaultPeriod ? "" : last, since: "", until: "" });
  }

  // The controls

  /** The button that shows all children. */
  children() {
    if (!this.hidesChildren) return nothing;
    return html`<button class="toggle" aria-pressed=${String(this.#showsChildren)}
      title="Sub-agents and deferred work. Those that have failed are always listed"
      @click=${() => this.set({ children: this.#showsChildren ? "failed" : "all" })}>Children</button>`;
  }

  /** The buttons that choose a period. */
  periods() {
    const buttons = Object.entries(periods).map(
      ([last, { name }]) => html`<button
      aria-pressed=${String(last === this.last)} @click=${() => this.#choosePeriod(last)}>${name}</button>`,
    );
    return html`<div class="choices" role="group" aria-label="Period">${buttons}</div>`;
  }

  /** The same choice in less space. */
  periodMenu() {
    const onChange = (/** @type {Event} */ e) => this.#choosePeriod(/** @type {HTMLSelectElement} */ (e.target).value);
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
    const toggleForm = () => {
      this.#isFormOpen = !this.#isFormOpen;
      draw();
    };
    return html`<button aria-expanded=${String(this.#isFormOpen)} @click=${toggleForm}>More filters</button>`;
  }

  /** Draws the filters without a control of their own: their chips and their form. */
  others() {
    const filters = this.#filtersInQuery().filter(([name]) => !this.filtersWithControls.includes(name));
    const chips = filters.map(
      ([name, value]) => html`<span class="chip">${this.#label(name)}
        <b>${formatValue(name, value)}</b>
        <button class="quiet" aria-label="Remove the filter: ${this.#label(name)}"
          @click=${() => this.set({ [name]: "" })}>×</button></span>`,
    );
    return html`${this.#isFormOpen ? this.#form() : nothing}
      ${chips.length === 0 ? nothing : html`<p class="filter">Only ${chips}</p>`}`;
  }

  #form() {
    return filterForm(
      (name) => Boolean(this.chipLabels[name]),
      ({ metadata, minDurationMs, others }) => {
        // `set` would remove a metadata filter with an empty value.
        if (metadata) this.query.set(metadataPrefix + metadata.name, metadata.value);
        if (minDurationMs) this.query.set("minDurationMs", minDurationMs);
        this.#isFormOpen = false;
        this.set(others);
      },
    );
  }
}
