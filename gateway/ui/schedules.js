// The table of schedules in the agents view, with its filter and paging.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { counting, dateAndTime } from "./text/format.js";
import { agentLink } from "./wait-status.js";

/** @import { Schedule, SchedulePage } from "./types.d.ts" */

/** One page of the schedules whose ids begin with a text. The address keeps that text. */
export class Schedules {
  /**
   * The cursors of the pages after the first, up to the shown one.
   * @type {string[]}
   */
  #cursors = [];

  /**
   * @param {URLSearchParams} query
   * @param {() => void} changed is called when `path` has changed
   */
  constructor(query, changed) {
    this.prefix = query.get("prefix") ?? "";
    this.changed = changed;
  }

  /** The request for the shown page. */
  get path() {
    const query = Object.entries({ prefix: this.prefix, cursor: this.#cursors.at(-1) ?? "", limit: "50" });
    return `/v1/schedules?${new URLSearchParams(query.filter(([, value]) => value))}`;
  }

  /** @param {string} prefix */
  #filter(prefix) {
    this.prefix = prefix;
    history.replaceState(null, "", location.pathname + (prefix ? `?${new URLSearchParams({ prefix })}` : ""));
    this.#showPage([]);
  }

  /** @param {string[]} cursors */
  #showPage(cursors) {
    this.#cursors = cursors;
    this.changed();
  }

  /**
   * @param {SchedulePage | undefined} page
   * @param {boolean} allPaused
   */
  #table(page, allPaused) {
    if (!page) return html`<p class="dim">This list needs the permission <code>read</code>.</p>`;
    if (page.schedules.length === 0) {
      const isFiltered = this.prefix || this.#cursors.length > 0;
      return html`<p class="dim">${isFiltered ? "No schedule matches." : "There is no schedule."}</p>`;
    }
    const rows = repeat(
      page.schedules,
      (s) => s.scheduleId,
      (s) => row(s, allPaused),
    );
    return html`<table aria-label="Schedules">
          <thead><tr><th scope="col">Schedule</th><th scope="col">When</th><th scope="col">Next times</th></tr></thead>
          <tbody>${rows}</tbody></table>`;
  }

  /**
   * @param {SchedulePage | undefined} page nothing if the user may not see it
   * @param {boolean} allPaused whether all agents are paused, which also pauses each schedule
   */
  draw(page, allPaused) {
    const cursors = this.#cursors;
    const next = page?.nextCursor;
    const onPrefixInput = (/** @type {InputEvent} */ e) =>
      this.#filter(/** @type {HTMLInputElement} */ (e.target).value);
    const previousButton =
      cursors.length > 0
        ? html`<button @click=${() => this.#showPage(cursors.slice(0, -1))}>Previous schedules</button> `
        : nothing;
    // After a click on "Next", the old page stays until the new one arrives. Its cursor must not be added twice.
    const nextButton =
      next && next !== cursors.at(-1)
        ? html`<button @click=${() => this.#showPage([...cursors, next])}>Next schedules</button>`
        : nothing;
    return html`<div class="bar"><h2>Schedules</h2>
        <input aria-label="Schedule id begins with" placeholder="Schedule id begins with…" .value=${this.prefix}
          @input=${onPrefixInput}></div>
      ${this.#table(page, allPaused)}
      ${previousButton}
      ${nextButton}`;
  }
}

/**
 * @param {Schedule} s
 * @param {boolean} allPaused
 */
const row = (s, allPaused) => {
  const lastRunLink = s.lastRunId
    ? html`<a class="thread" href="/ui/runs/${encodeURIComponent(s.lastRunId)}">last run</a>`
    : nothing;
  const skipWarning = s.skipped
    ? html`<div class="warn">Has skipped its last ${s.skipped === 1 ? "time" : `${s.skipped} times`}</div>`
    : nothing;
  // A schedule ends when the access key that has set it expires.
  const expiryWarning = s.expiresAt
    ? html`<div
      class="warn">${s.expiresAt > Date.now() ? "Ends" : "Has ended"} with its key on ${dateAndTime(s.expiresAt)}</div>`
    : nothing;
  return html`<tr data-schedule-id=${s.scheduleId}>
  <td><span class="id">${s.scheduleId}</span>
    <span class="links">${agentLink(s)} ${lastRunLink}</span></td>
  <td><code>${s.cron}</code><span class="below">${s.zone ?? "UTC"}</span></td>
  <td>${outlook(s, allPaused)}
    ${skipWarning}
    ${expiryWarning}</td></tr>`;
};

/**
 * The next times of a schedule, or why it creates no runs now.
 * @param {Schedule} s
 * @param {boolean} allPaused
 */
function outlook(s, allPaused) {
  if (s.paused || allPaused) return html`<span class="pill" data-wait="pause">paused</span>`;
  if (!s.blocked) return times(s);
  return html`<span class="pill" data-wait="run">waits for its last run</span><div
    class="dim">It skips each time until that run ends.</div>`;
}

/**
 * The next times of a schedule, in the user's time zone. The text names that zone, because the schedule can have
 * another one. Seconds are shown only if a time is not on a full minute.
 * @param {Schedule} s
 */
function times({ next, expiresAt = Infinity }) {
  const timeStyle = next.some((time) => time % 60_000 !== 0) ? "medium" : "short";
  const [first, ...later] = next
    .filter((time) => time < expiresAt)
    .map((time) => ({ time, text: new Date(time).toLocaleString("en-GB", { dateStyle: "medium", timeStyle }) }));
  if (!first) return nothing;
  const laterTimes = later.map(({ text }) => html`<span class="below">${text}</span>`);
  return html`${first.text} <span
    class="dim">${zoneAt(first.time)}, in ${counting(first.time - Date.now())}</span>${laterTimes}`;
}

const zones = new Intl.DateTimeFormat("en-GB", { timeZoneName: "short" });

/**
 * The short name of the user's zone, such as "CET".
 * @param {number} time
 */
const zoneAt = (time) => zones.formatToParts(time).find(({ type }) => type === "timeZoneName")?.value;
