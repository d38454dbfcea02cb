// The agents with their hosts and queues, and the schedules. An operator pauses and resumes agents here.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { copyCurl, curl } from "./copy-button.js";
import { mayAnywhere } from "./api/permissions.js";
import { get, isTemporary, post, Problem } from "./api/request.js";
import { Schedules } from "./schedules.js";
import { agentTable } from "./agent-table.js";

/** @import { Agent, Frame, SchedulePage } from "./types.d.ts" */

const pollMs = 2000;

/** @param {Frame} frame */
export async function open(frame) {
  const view = new AgentsView(frame);
  await view.load();
  frame.show("Agents", () => view.draw());
  for (;;) {
    await new Promise((next) => setTimeout(next, pollMs));
    // After a temporary error, the page only says that it is not live, and the next poll tries again.
    if (!document.hidden) await view.load().catch((e) => (isTemporary(e) ? frame.live(false) : frame.fail(e)));
  }
}

/** A credential may see only one of the two lists. The other one is then a Problem. */
class AgentsView {
  /** @type {{paused?: boolean, agents: Agent[]} | Problem} */
  #agentList = { agents: [] };
  /** @type {SchedulePage | Problem} */
  #schedulePage = { schedules: [] };
  /** Numbers the loads, so that the response to an earlier one can be dropped. */
  #newestRequest = 0;

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    /** @type {Schedules} */
    this.schedules = new Schedules(frame.query, () => this.load().catch(frame.fail));
  }

  async load() {
    const request = ++this.#newestRequest;
    const responses = await Promise.all([getUnlessForbidden("/v1/agents"), getUnlessForbidden(this.schedules.path)]);
    if (request !== this.#newestRequest) return; // somebody has paused, resumed or filtered meanwhile
    [this.#agentList, this.#schedulePage] = responses;
    if (this.#agentList instanceof Problem && this.#schedulePage instanceof Problem) throw this.#agentList;
    this.frame.live(true);
    this.frame.draw();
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
      ? agentTable(agentList.agents, allPaused, (paused, name) => this.#pauseButton(paused, name))
      : html`<p class="dim">The list of agents needs the permission <code>observe</code>.</p>`;
    return html`<section class="agents">
      <div class="bar"><h1>Agents</h1><span class="space"></span>${copyCurl(() => curl("/v1/agents"))}${toggleAll}</div>
      ${pauseNote}
      ${table}
      ${this.schedules.draw(schedulePage, allPaused)}</section>`;
  }

  /**
   * @param {boolean} paused
   * @param {string} [name] of the agent. Without it, the button is for all agents
   */
  #pauseButton(paused, name) {
    if (!mayAnywhere("operate")) return nothing;
    const { frame } = this;
    const verb = paused ? "Resume" : "Pause";
    const onClick = () =>
      this.#setPaused(!paused, name).catch((e) => (e instanceof Problem ? frame.notice(e.message) : frame.fail(e)));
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
    await this.load();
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
