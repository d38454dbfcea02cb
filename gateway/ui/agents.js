// The agents with their hosts and queues, and the schedules. An operator pauses and resumes agents here.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "./copy-button.js";
import { mayAnywhere } from "./api/permissions.js";
import { get, post, Problem } from "./api/request.js";
import { Schedules } from "./schedules.js";
import { agentTable } from "./agent-table.js";

/** @import { Agent, Frame, SchedulePage } from "./types.d.ts" */

const pollMs = 2000;

/** @param {Frame} frame */
export async function open(frame) {
  const view = new AgentsView(frame);
  await frame.untilLoaded(() => view.load());
  view.follower = frame.follow(() => view.load(), { everyMs: pollMs, isLoaded: true });
  frame.show("Agents", () => view.draw());
}

/** A credential may see only one of the two lists. The other one is then a Problem. */
class AgentsView {
  /** @type {{paused?: boolean, agents: Agent[]} | Problem} */
  #agentList = { agents: [] };
  /** @type {SchedulePage | Problem} */
  #schedulePage = { schedules: [] };
  /** @type {Agent[]} the rows of the last drawing */
  #drawnAgents = [];
  /** @type {import("./api/follower.js").Follower | undefined} */
  follower;

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    /** @type {Schedules} */
    this.schedules = new Schedules(frame.query, () => this.follower?.reload());
  }

  async load() {
    const responses = await Promise.all([getUnlessForbidden("/v1/agents"), getUnlessForbidden(this.schedules.path)]);
    [this.#agentList, this.#schedulePage] = responses;
    if (this.#agentList instanceof Problem && this.#schedulePage instanceof Problem) throw this.#agentList;
  }

  draw() {
    const agentList = this.#agentList instanceof Problem ? undefined : this.#agentList;
    const schedulePage = this.#schedulePage instanceof Problem ? undefined : this.#schedulePage;
    const allPaused = Boolean(agentList?.paused);
    const toggleAll = agentList ? this.#pauseButton(allPaused) : nothing;
    const pauseNote = allPaused
      ? html`<p class="note"
        role="status">All agents are paused. No host gets a run, no schedule creates one, and no webhook is sent.</p>`
      : nothing;
    const table = agentList
      ? agentTable(this.#rows(agentList.agents), allPaused, (paused, name) => this.#pauseButton(paused, name))
      : html`<p class="dim">The list of agents needs the permission <code>observe</code>.</p>`;
    return html`<section class="agents">
      <div class="bar"><h1>Agents</h1><span class="space"></span>${copyCurl(() => curl("/v1/agents"))}${toggleAll}</div>
      ${pauseNote}
      ${table}
      ${this.schedules.draw(schedulePage, allPaused)}</section>`;
  }

  /**
   * While the pointer is over the table, each row keeps its place, so that a click meets the agent that the user has
   * aimed at. New agents then come last, and one that the node no longer lists stays without runs.
   * @param {Agent[]} agents
   */
  #rows(agents) {
    const isAimedAt = document.querySelector("table[aria-label=Agents]:hover");
    const places = (isAimedAt ? this.#drawnAgents : []).map(({ agent }) => ({
      agent,
      hosts: 0,
      running: 0,
      oldestReadyMs: 0,
    }));
    // A later entry with the same key keeps the position of the first.
    this.#drawnAgents = [...new Map([...places, ...agents].map((row) => [row.agent, row])).values()];
    return this.#drawnAgents;
  }

  /**
   * @param {boolean} paused
   * @param {string} [name] of the agent. Without it, the button is for all agents
   */
  #pauseButton(paused, name) {
    if (!mayAnywhere("operate")) return nothing;
    const { frame } = this;
    const verb = paused ? "Resume" : "Pause";
    const onClick = () => this.#setPaused(!paused, name).catch((e) => frame.notice(e.message));
    const label = name === undefined ? nothing : `${verb} ${name || "the runs without a name"}`;
    return html`<button aria-label=${label} @click=${onClick}>${verb}${name === undefined ? " all" : ""}</button>`;
  }

  /**
   * @param {boolean} paused
   * @param {string} [name]
   */
  async #setPaused(paused, name) {
    if (name === undefined && !confirm(paused ? pauseAll : resumeAll)) return;
    const path = name === undefined ? "/v1/agents" : `/v1/agents/${encodeURIComponent(name)}`;
    await post(path, JSON.stringify({ paused }), "PATCH");
    await this.follower?.reload();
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
