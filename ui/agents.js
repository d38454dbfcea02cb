// The agents with their hosts and queues, and the schedules. An operator pauses and resumes agents here.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { repeat } from "./libraries/lit-html/directives/repeat.js";
import { copyCurl, curl } from "./copy-button.js";
import { hasJobs, jobsLevel, mayAnywhere, needsUpgrade } from "./api/permissions.js";
import { get, isTemporary, post, Problem } from "./api/request.js";
import { Schedules } from "./schedules.js";
import { counting, number } from "./text/format.js";
import { awaited } from "./wait-status.js";

const pollMs = 2000;

/** @import { Agent, Frame, SchedulePage } from "./types.d.ts" */

/** @param {Frame} frame */
export async function open(frame) {
  if (!hasJobs())
    return frame.show(
      "Agents",
      () =>
        html`<div class="bar"><h1>Agents</h1></div><p class="note"
          role="alert">${needsUpgrade("This page", jobsLevel)}</p>`,
    );
  /** @type {{paused?: boolean, agents: Agent[]} | Problem} */
  let agentList;
  /** @type {SchedulePage | Problem} */
  let schedulePage;
  let requests = 0;
  const load = async () => {
    const request = ++requests;
    const responses = await Promise.all([getUnlessForbidden("/v1/agents"), getUnlessForbidden(schedules.path)]);
    if (request !== requests) return; // somebody has paused, resumed or filtered meanwhile
    [agentList, schedulePage] = responses;
    if (agentList instanceof Problem && schedulePage instanceof Problem) throw agentList;
    frame.live(true);
    frame.draw();
  };
  const schedules = new Schedules(frame.query, () => load().catch(frame.fail));
  /**
   * The button for one agent, or for all.
   * @param {boolean} paused
   * @param {string} [name]
   */
  const toggle = (paused, name) => {
    const verb = paused ? "Resume" : "Pause";
    const change = async () => {
      if (name === undefined && !confirm(paused ? resumeAll : pauseAll)) return;
      const path = name === undefined ? "/v1/agents" : `/v1/agents/${encodeURIComponent(name)}`;
      await post(path, JSON.stringify({ paused: !paused }), "PATCH");
      await load();
    };
    if (!mayAnywhere("operate")) return nothing;
    const onClick = () => change().catch((e) => (e instanceof Problem ? frame.notice(e.message) : frame.fail(e)));
    const label = name === undefined ? nothing : `${verb} ${name || "the runs without a name"}`;
    return html`<button aria-label=${label} @click=${onClick}>${verb}${name === undefined ? " all" : ""}</button>`;
  };
  await load();
  frame.show("Agents", () => {
    const allPaused = !(agentList instanceof Problem) && Boolean(agentList.paused);
    const toggleAll = agentList instanceof Problem ? nothing : toggle(allPaused);
    const pauseNote = allPaused
      ? html`<p class="note"
        role="status">All agents are paused. No host gets a run, no schedule creates one, and no webhook is sent.</p>`
      : nothing;
    const agentTable =
      agentList instanceof Problem
        ? html`<p class="dim">The list of agents needs the permission <code>observe</code>.</p>`
        : table(agentList.agents, allPaused, toggle);
    return html`<section class="agents">
      <div class="bar"><h1>Agents</h1><span class="space"></span>${copyCurl(() => curl("/v1/agents"))}${toggleAll}</div>
      ${pauseNote}
      ${agentTable}
      ${schedules.draw(schedulePage instanceof Problem ? undefined : schedulePage, allPaused)}</section>`;
  });
  for (;;) {
    await new Promise((next) => setTimeout(next, pollMs));
    if (!document.hidden) await load().catch((e) => (isTemporary(e) ? frame.live(false) : frame.fail(e)));
  }
}

const pauseAll =
  "Pause all agents? Until you resume them, no host gets a run, no schedule creates one, and no webhook is sent. Runs that have a host go on.";
const resumeAll =
  "Resume all agents? Their waiting runs start, and schedules create runs again. An agent with a pause of its own stays paused.";

/**
 * Returns the JSON of a GET request. If access is denied, it returns the problem and does not throw.
 * @param {string} path
 */
const getUnlessForbidden = (path) =>
  get(path).catch((e) => (e instanceof Problem && e.status === 403 ? e : Promise.reject(e)));

/**
 * @param {Agent[]} agents
 * @param {boolean} allPaused
 * @param {(paused: boolean, name: string) => unknown} toggle
 */
function table(agents, allPaused, toggle) {
  if (agents.length === 0) return html`<p class="empty">No agent has open runs, a host or settings.</p>`;
  /** @param {Agent} a */
  const agentRow = (a) => {
    const nameLink = a.agent
      ? html`<a class="id" href=${runsOf(a, {})}>${a.agent}</a>`
      : html`<span class="dim">no name</span>`;
    const keepsWaiting = a.keepWaiting
      ? html`<span class="below" title="Its runs never end as lost">keeps waiting</span>`
      : nothing;
    const hosts = a.hosts === 0 && a.waiting?.host ? html`<b class="bad">no host</b>` : number(a.hosts);
    const concurrency = a.concurrency ? html`<span class="below">at most ${number(a.concurrency)}</span>` : nothing;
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
      <td class="action">${toggle(Boolean(a.paused), a.agent)}</td></tr>`;
  };
  return html`<table aria-label="Agents">
    <thead><tr><th scope="col">Agent</th><th scope="col" class="number">Hosts</th><th scope="col"
      class="number">Running</th><th scope="col">Waiting</th><th scope="col"
      class="number wide">Oldest wait</th><td></td></tr></thead>
    <tbody>${repeat(agents, (a) => a.agent, agentRow)}</tbody></table>`;
}

const none = html`<span class="dim">–</span>`;

/**
 * @param {Agent} a
 * @param {{wait?: string}} filter
 */
const runsOf = ({ agent }, filter) => `/ui/?${new URLSearchParams({ agent, ...filter })}`;

/**
 * The number of waiting runs for each reason. No filter selects the runs without a name, so those have no link.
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
