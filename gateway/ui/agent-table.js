// The table of agents. For each agent, it shows the hosts, and how many runs work or wait.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { counting, number } from "./text/format.js";
import { awaited } from "./wait-status.js";

/** @import { Agent } from "./types.d.ts" */

const none = html`<span class="dim">–</span>`;

/**
 * @param {Agent[]} agents
 * @param {boolean} allPaused
 * @param {(paused: boolean, name: string) => unknown} pauseButton
 */
export function agentTable(agents, allPaused, pauseButton) {
  if (agents.length === 0) return html`<p class="empty">No agent has open runs, a host or settings.</p>`;
  return html`<table aria-label="Agents">
    <thead><tr><th scope="col">Agent</th><th scope="col" class="number">Hosts</th><th scope="col"
      class="number">Running</th><th scope="col">Waiting</th><th scope="col"
      class="number wide">Oldest wait</th><td></td></tr></thead>
    <tbody>${repeat(
      agents,
      (a) => a.agent,
      (agent) => agentRow(agent, allPaused, pauseButton),
    )}</tbody></table>`;
}

/**
 * @param {Agent} a
 * @param {boolean} allPaused
 * @param {(paused: boolean, name: string) => unknown} pauseButton
 */
function agentRow(a, allPaused, pauseButton) {
  const nameLink = a.agent
    ? html`<a class="id" href=${runsOf(a, {})}>${a.agent}</a>`
    : html`<span class="dim">no name</span>`;
  const keepsWaiting = a.keepWaiting
    ? html`<span class="below" title="Its runs never end as lost">keeps waiting</span>`
    : nothing;
  // Having no host is only a problem if runs wait for one.
  const hosts = a.hosts === 0 && a.waiting?.host ? html`<b class="bad">no host</b>` : number(a.hosts);
  const concurrency = a.concurrency ? html`<span class="below">at most ${number(a.concurrency)}</span>` : nothing;
  // A narrow window hides the column "Oldest wait", and shows this text instead.
  const oldestIfNarrow = a.oldestReadyMs
    ? html`<span class="narrow dim">oldest ${counting(a.oldestReadyMs)}</span>`
    : nothing;
  const oldestWait = a.oldestReadyMs ? counting(a.oldestReadyMs) : none;
  return html`<tr data-agent=${a.agent} data-paused=${String(Boolean(a.paused))}>
      <td>${nameLink}
        ${a.paused || allPaused ? html`<span class="pill" data-wait="pause">paused</span>` : nothing}
        ${keepsWaiting}</td>
      <td class="number">${hosts}</td>
      <td class="number">${number(a.running)}${concurrency}</td>
      <td>${waiting(a)}${oldestIfNarrow}</td>
      <td class="number wide" title="How long the oldest ready run has waited for a host">${oldestWait}</td>
      <td class="action">${pauseButton(Boolean(a.paused), a.agent)}</td></tr>`;
}

/**
 * @param {Agent} a
 * @param {{wait?: string}} filter
 */
const runsOf = ({ agent }, filter) => `/ui/?${new URLSearchParams({ agent, ...filter })}`;

/**
 * The number of waiting runs for each reason, as links to those runs. The row for the runs that name no agent has no
 * links, because no filter selects those runs.
 * @param {Agent} a
 */
function waiting(a) {
  const reasons = Object.entries(a.waiting ?? {})
    .filter(([, n]) => n > 0)
    .sort(([, x], [, y]) => y - x);
  if (reasons.length === 0) return none;
  return reasons.map(([wait, n]) => {
    const text = a.agent
      ? html`<a href=${runsOf(a, { wait })}>${number(n)} for ${awaited(wait)}</a>`
      : `${number(n)} for ${awaited(wait)}`;
    return html`<div data-wait=${wait}>
    ${text}</div>`;
  });
}
