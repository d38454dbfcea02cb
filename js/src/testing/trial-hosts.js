// A trial of a crash test executes an agent once. Its first host may die at a chosen point, and a second host then
// takes over. This file creates those simulated hosts. Like a new process, each gets new agents from the user's
// functions.
//
// These functions get the argument `effect`. An agent calls it to report a side effect, such as a payment, so that the
// test can compare the effects of trials.
import { AsyncLocalStorage } from "node:async_hooks";
import { summarizing } from "../hosting/summarize-option.js";
import { optionError } from "../options/value-checks.js";
import { textOf } from "../steps/errors.js";
import { CrashingHost } from "./crashing-host.js";
import { Effects } from "./effects.js";
/** @import { Agent, Effect } from "../../testing.js" */
/** @import { ServeContext } from "../types.js" */
/** @import { Plan, Point } from "./crashing-host.js" */
/** @import { Subject } from "./trial.js" */

/**
 * @typedef {Object} LivingHost
 * @property {CrashingHost} host
 * @property {Map<string | undefined, Agent>} agents by their names. The name of the tested agent is undefined
 */

/**
 * The host whose code runs. `effect` looks it up here, because an agent can have kept the `effect` of an earlier host.
 * @type {AsyncLocalStorage<{ effects: Effects, host: CrashingHost }>}
 */
const current = new AsyncLocalStorage();

const usage = "crashTest: the first argument must return the agent, as in (effect) => async (run) => { … }";

export class TrialHosts {
  #subject;
  #plan;
  #onPoint;
  #began = performance.now();
  /** @type {Promise<LivingHost> | undefined} */
  #living;
  /** @type {CrashingHost[]} */
  all = [];
  effects = new Effects();
  /**
   * The points that the first host has reached.
   * @type {Point[]}
   */
  points = [];

  /**
   * @param {Subject} subject
   * @param {Plan} plan of the first host
   * @param {() => void} onPoint is called when any host reaches a point
   */
  constructor(subject, plan, onPoint) {
    this.#subject = subject;
    this.#plan = plan;
    this.#onPoint = onPoint;
  }

  /** Returns the living host. It starts one if there is none. */
  living() {
    this.#living ??= this.#start();
    return this.#living;
  }

  /**
   * Calls an agent of a host, so that its effects count for that host.
   * @param {LivingHost} living
   * @param {string | undefined} name
   * @param {ServeContext} run
   */
  callAgent({ host, agents }, name, run) {
    return current.run({ effects: this.effects, host }, /** @type {Agent} */ (agents.get(name)), run);
  }

  /** Where the first host has died. */
  get crash() {
    return this.all[0]?.signal.aborted ? this.points.at(-1) : undefined;
  }

  /** The steps that the living host has called, and that have no outcome, each as in `pay#1 (agent.js:12)`. */
  get openSteps() {
    // The host has a probe for each run. `probe.open` maps each unfinished step to the user's line that calls it.
    const probes = [...(this.all.at(-1)?.probes.values() ?? [])];
    return probes.flatMap(({ open }) => [...open].map(([{ name }, line]) => `${name}${line}`));
  }

  /** Creates a host, and calls the user's functions that create its agents. */
  async #start() {
    const host = this.#addHost();
    const context = { effects: this.effects, host };
    /** @type {Effect} */
    const effect = (name, key) => {
      const caller = current.getStore() ?? context;
      caller.effects.add(caller.host, name, key);
    };
    const { create, agents, summarize } = this.#subject;
    const agent = await current
      .run(context, async () => create(effect))
      .catch((cause) => {
        throw new Error(`${usage}, but it has thrown ${textOf(cause)}`, { cause });
      });
    if (typeof agent !== "function") throw new TypeError(usage);
    const children = typeof agents === "function" ? await current.run(context, async () => agents(effect)) : agents;
    return { host, agents: agentsByName(agent, children ?? {}, summarize) };
  }

  /** Only the first host can die. */
  #addHost() {
    const isFirst = this.all.length === 0;
    const diesAt = (/** @type {Point} */ point) => {
      this.#onPoint();
      if (!isFirst) return false;
      this.points.push(point);
      return this.#plan.diesAt(point);
    };
    const host = new CrashingHost({ diesAt, waitMsAt: isFirst ? this.#plan.waitMsAt : undefined }, this.#began);
    this.all.push(host);
    host.signal.addEventListener("abort", () => (this.#living = undefined));
    return host;
  }
}

/**
 * Checks the option `agents`, and returns its agents together with the tested one.
 * @param {Agent} agent
 * @param {Record<string, Agent>} children
 * @param {Subject["summarize"]} summarize
 * @returns {LivingHost["agents"]}
 */
function agentsByName(agent, children, summarize) {
  if (typeof children !== "object" || Symbol.iterator in children)
    throw optionError("agents", "an object with an agent for each name", children);
  const all = new Map([
    [/** @type {string | undefined} */ (undefined), summarizing(agent, summarize)],
    ...Object.entries(children),
  ]);
  for (const [name, child] of all)
    if (typeof child !== "function") throw new TypeError(`crashTest: agents.${name} must be a function`);
  return all;
}
