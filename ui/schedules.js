// The table of schedules on the page of the agents.
import { html, nothing } from "./vendor/lit-html/lit-html.js";
import { repeat } from "./vendor/lit-html/directives/repeat.js";
import { counting, dateAndTime, number } from "./text/words.js";
import { agentLink } from "./waiting.js";

/** @import { Schedule, Schedules } from "./types.d.ts" */

/** The table has at most this many rows. */
const most = 200;

/** @param {Schedules} page @param {boolean} allPaused */
export function scheduleTable({ schedules, nextCursor }, allPaused) {
  if (schedules.length === 0) return html`<p class="dim">There is no schedule.</p>`;
  const shown = schedules.slice(0, most);
  return html`<table aria-label="Schedules">
    <thead><tr><th scope="col">Schedule</th><th scope="col">When</th><th scope="col">Next times</th></tr></thead>
    <tbody>${repeat(shown, (s) => s.id, (s) => row(s, allPaused))}</tbody></table>
    ${nextCursor || shown.length < schedules.length ? html`<p class="dim">These are the first ${number(shown.length)} schedules.</p>` : nothing}`;
}

/** The times are in the reader's zone, like all others of the page. @param {Schedule} s @param {boolean} allPaused */
function row(s, allPaused) {
  const [next, ...later] = s.next ?? [];
  return html`<tr data-schedule-id=${s.id}>
    <td><span class="id">${s.id}</span>${agentLink(s)}${s.lastRunId ? html`<a class="thread" href="/ui/runs/${encodeURIComponent(s.lastRunId)}">last run</a>` : nothing}</td>
    <td><code>${s.cron}</code><span class="below">${s.zone ?? "UTC"}</span></td>
    <td>${s.paused || allPaused ? html`<span class="pill" data-wait="pause">paused</span>` : next === undefined ? "–"
      : html`${dateAndTime(next)} <span class="dim">in ${counting(next - Date.now())}</span>${later.map((time) => html`<span class="below">${dateAndTime(time)}</span>`)}`}</td></tr>`;
}
