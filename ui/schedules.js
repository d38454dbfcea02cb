// The table of schedules in the agents view, with its filter and paging.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { counting, dateAndTime } from "./text/format.js";
import { agentLink } from "./waiting-runs.js";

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
    this.#turn([]);
  }

  /** @param {string[]} cursors */
  #turn(cursors) {
    this.#cursors = cursors;
    this.changed();
  }

  /**
   * @param {SchedulePage | undefined} page nothing if the user may not see it
   * @param {boolean} allPaused
   */
  draw(page, allPaused) {
    const cursors = this.#cursors;
    const next = page?.nextCursor;
    return html`<div class="bar"><h2>Schedules</h2>
        <input aria-label="Schedule id begins with" placeholder="Schedule id begins with…" .value=${this.prefix}
          @input=${(/** @type {InputEvent} */ e) => this.#filter(/** @type {HTMLInputElement} */ (e.target).value)}></div>
      ${
        !page
          ? html`<p class="dim">This list needs the permission <code>read</code>.</p>`
          : page.schedules.length === 0
            ? html`<p class="dim">${this.prefix || cursors.length > 0 ? "No schedule matches." : "There is no schedule."}</p>`
            : html`<table aria-label="Schedules">
          <thead><tr><th scope="col">Schedule</th><th scope="col">When</th><th scope="col">Next times</th></tr></thead>
          <tbody>${repeat(
            page.schedules,
            (s) => s.scheduleId,
            (s) => row(s, allPaused),
          )}</tbody></table>`
      }
      ${cursors.length > 0 ? html`<button @click=${() => this.#turn(cursors.slice(0, -1))}>Previous schedules</button> ` : nothing}
      ${next && next !== cursors.at(-1) ? html`<button @click=${() => this.#turn([...cursors, next])}>Next schedules</button>` : nothing}`;
  }
}

/**
 * @param {Schedule} s
 * @param {boolean} allPaused
 */
const row = (s, allPaused) => html`<tr data-schedule-id=${s.scheduleId}>
  <td><span class="id">${s.scheduleId}</span>
    <span class="links">${agentLink(s)} ${s.lastRunId ? html`<a class="thread" href="/ui/runs/${encodeURIComponent(s.lastRunId)}">last run</a>` : nothing}</span></td>
  <td><code>${s.cron}</code><span class="below">${s.zone ?? "UTC"}</span></td>
  <td>${
    s.paused || allPaused
      ? html`<span class="pill" data-wait="pause">paused</span>`
      : s.blocked
        ? html`<span class="pill" data-wait="run">waits for its last run</span><div class="dim">It skips each time until that run ends.</div>`
        : times(s)
  }
    ${s.skipped ? html`<div class="warn">Has skipped its last ${s.skipped === 1 ? "time" : `${s.skipped} times`}</div>` : nothing}
    ${s.expiresAt ? html`<div class="warn">${s.expiresAt > Date.now() ? "Ends" : "Has ended"} with its key on ${dateAndTime(s.expiresAt)}</div>` : nothing}</td></tr>`;

/**
 * The times are in the user's zone, which they name because the schedule can have another one.
 * @param {Schedule} s
 */
function times({ next, expiresAt = Infinity }) {
  const timeStyle = next.some((time) => time % 60_000 !== 0) ? "medium" : "short";
  const [first, ...later] = next
    .filter((time) => time < expiresAt)
    .map((time) => ({ time, text: new Date(time).toLocaleString("en-GB", { dateStyle: "medium", timeStyle }) }));
  if (!first) return nothing;
  return html`${first.text} <span class="dim">${zoneAt(first.time)}, in ${counting(first.time - Date.now())}</span>${later.map(({ text }) => html`<span class="below">${text}</span>`)}`;
}

const zones = new Intl.DateTimeFormat("en-GB", { timeZoneName: "short" });

/**
 * The short name of the user's zone, such as "CET".
 * @param {number} time
 */
const zoneAt = (time) => zones.formatToParts(time).find(({ type }) => type === "timeZoneName")?.value;
