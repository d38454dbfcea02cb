// A crash test executes an agent many times, and each execution is a trial. A trial serves the agent on a simulated
// host, which may die at one chosen point, such as after a step. A second host then takes over. The trial also resumes
// the agent's interrupts, with the user's function `answer`.
//
// The scheduler of the test *skips* sleeps, by moving the node's clock forward. It may do so only while the trial is
// idle, so much of this file decides whether anything can still happen without a skip.
//
// `log._leases.all` lists the runs that the trial's client holds. The `waits` of such a run (wait-scheduler.js) has its
// open sleeps, inboxes and calls of children. `waits.rests` says that the run does nothing but wait for these.
import { AsyncLocalStorage } from "node:async_hooks";
import { inspect } from "node:util";
import { Runlog } from "../../index.js";
import { withFirstInput } from "../hosting/run-input.js";
import { summarizing } from "../hosting/summarize-option.js";
import { optionError } from "../options/value-checks.js";
import { isSource } from "../event-sources/source-iteration.js";
import { textOf } from "../steps/errors.js";
import { stepsSymbol } from "../steps/scope.js";
import { directFetch } from "./unmocked-fetch.js";
import { Effects } from "./effects.js";
import { CrashingHost } from "./crashing-host.js";
/** @import { Agent, CrashTestOptions, Effect, Question } from "../../testing.js" */
/** @import { Client, RunInfo, ServeContext, Steps } from "../types.js" */
/** @import { Point } from "./crashing-host.js" */

/**
 * @typedef {CrashTestOptions & { create: (effect: Effect) => Agent | Promise<Agent> }} Subject
 * @typedef {Object} IdleState the state of an idle trial: nothing happens in it before some time has passed
 * @property {number} dueAt on the clock of `performance.now`, until the next skip. It is Infinity if nothing will
 *   happen
 * @property {boolean} hasRace whether something else is due later. If not, a skip beyond `dueAt` changes nothing
 * @property {RunInfo[]} runs the oldest first
 * @property {number} since when the trial was found idle, as `performance.now` gives it
 * @property {number} changes the number of the trial's changes at that time
 */

/**
 * The host whose code runs. `effect` looks it up here, because an agent can have kept the `effect` of an earlier host.
 * @type {AsyncLocalStorage<{ trial: Trial, host: CrashingHost }>}
 */
const current = new AsyncLocalStorage();

const usage = "crashTest: the first argument must return the agent, as in (effect) => async (run) => { … }";
const childUsage = "To report the effects of children, write agents: (effect) => ({ name: async (run) => { … } })";

/** One run of the agent with its decisions and children, and with at most one crash. */
export class Trial {
  #subject;
  #diesAt;
  /**
   * The living host, with its agents by their names. The name of the tested agent is undefined.
   * @type {Promise<{ host: CrashingHost, agents: Map<string | undefined, Agent> }> | undefined}
   */
  #livingHost;
  /** @type {Set<string | undefined>} */
  #served = new Set();
  /**
   * The runs whose interrupts have their decisions.
   * @type {Set<string>}
   */
  #resumed = new Set();
  #began = performance.now();
  /** Counts all that happens in the trial. While it stays the same, the last idle state is still valid. */
  changes = 0;
  /** @type {IdleState | undefined} */
  #idle;
  /**
   * Set if the test itself has failed, for example because of a wrong option. `idleState` throws the error.
   * @type {{ error: unknown } | undefined}
   */
  #broken;
  /** @type {CrashingHost[]} */
  hosts = [];
  effects = new Effects();
  /**
   * The points that the first host has reached.
   * @type {Point[]}
   */
  points = [];
  /**
   * What the log does not show about each run.
   * @type {Map<string, { input: unknown, result?: () => Promise<unknown>, error?: unknown }>}
   */
  seen = new Map();

  /**
   * @param {string} url
   * @param {Subject} subject
   * @param {(point: Point) => boolean} [diesAt]
   */
  constructor(url, subject, diesAt = () => false) {
    this.#subject = subject;
    this.#diesAt = diesAt;
    this.log = /** @type {Client} */ (
      /** @type {unknown} */ (new Runlog(url, { fetch: directFetch, leaseMs: 600_000, takeoverMs: 600_000 }))
    );
    /** What the ids of all its runs and threads begin with. */
    this.prefix = `${crypto.randomUUID().slice(0, 8)}:`;
    this.threadId = `${this.prefix}thread`;
  }

  /** Where the first host has died. */
  get crash() {
    return this.hosts[0]?.signal.aborted ? this.points.at(-1) : undefined;
  }

  /** Starts the first host, and creates the run. */
  async start() {
    this.#livingHost = this.#startHost();
    const { agents } = await this.#livingHost;
    await this.log.ask(/** @type {Record<string, unknown>} */ (this.#subject.input ?? {}), {
      threadId: this.threadId,
      runId: `${this.prefix}run`,
      metadata: this.#subject.metadata,
    });
    const onEnd = (/** @type {{ runId: string, error?: unknown }} */ { runId, error }) => {
      this.changes++;
      if (error !== undefined) Object.assign(this.seen.get(runId) ?? {}, { error });
    };
    this.#served = new Set(agents.keys());
    for (const agent of this.#served) {
      this.log
        .serve((run) => this.#work(run, agent), { agent, prefix: this.prefix, onEnd })
        .catch((error) => (this.#broken ??= { error }));
    }
  }

  /**
   * Resumes the open interrupts, and returns the idle state. It returns undefined while a run works, or can begin to
   * work.
   * @param {number} aheadMs how far the time of the log is ahead of `performance.now`
   * @returns {Promise<IdleState | undefined>}
   */
  async idleState(aheadMs) {
    if (this.#broken) throw this.#broken.error;
    if (this.isStillIdle) return this.#idle;
    if (!this.#isHostIdle) return undefined;
    const changes = this.changes;
    const heldRuns = this.log._leases.all;
    const runs = await this.#runs();
    const open = runs.filter(({ ended }) => !ended);
    const isAboutToWork = (/** @type {RunInfo} */ run) => {
      const isHeld = heldRuns.some(({ runId }) => runId === run.runId);
      return isHeld ? run.cancelRequested : this.#getsHost(run);
    };
    if (open.some(isAboutToWork)) return undefined;
    if (await this.#resumeInterrupts(runs)) return undefined;
    // Ask the cluster once for messages and ended children, because the long poll may not have reported them yet.
    await Promise.all(heldRuns.map(({ waits }) => waits?.lookAtWatched()));
    const since = performance.now();
    const sleeps = heldRuns.flatMap(
      ({ waits, clock }) => waits?.open.map(({ until = Infinity }) => until - clock.now()) ?? [],
    );
    const timeouts = open.map(({ timeoutAt = Infinity }) => timeoutAt - since - aheadMs);
    const dues = [...sleeps, ...timeouts].filter(Number.isFinite);
    this.#idle = { dueAt: since + Math.min(...dues), hasRace: dues.length > 1, runs, since, changes };
    return this.isStillIdle ? this.#idle : undefined;
  }

  /** Whether the last result of `idleState` is still true. */
  get isStillIdle() {
    return this.#idle?.changes === this.changes && this.#isHostIdle && performance.now() < this.#idle.dueAt;
  }

  /** Says that the time has moved. */
  skipped() {
    this.changes++;
  }

  /**
   * Says why the tested run has not ended, although nothing more will happen. It returns undefined if the run has
   * ended.
   * @param {RunInfo[]} runs
   */
  obstacle(runs) {
    if (runs.every(({ threadId, ended }) => ended || threadId !== this.threadId)) return undefined;
    const unserved = runs.find(
      ({ ended, agent, wait }) => !ended && !this.#served.has(agent) && wait?.for !== "caller",
    );
    if (unserved) return `It waits for a child of the agent "${unserved.agent}". Add that to agents.`;
    if (runs.some(({ pendingInterrupts }) => pendingInterrupts))
      return `It waits for a decision on an interrupt.${this.#subject.answer ? "" : " Pass answer."}`;
    return this.log._leases.all.some(({ waits }) => waits?.open.some(({ message }) => message))
      ? "It waits for a message."
      : "It waits for a child that cannot begin.";
  }

  /** The steps that the living host has called, and that have no outcome. */
  get openSteps() {
    return [...(this.hosts.at(-1)?.probes.values() ?? [])].flatMap(({ open }) =>
      [...open].map(([{ name }, line]) => `${name}${line}`),
    );
  }

  /** Stops the hosts. It also cancels the open runs, because each skip would wait for their hosts. */
  async stop() {
    await this.log.close();
    const runs = this.isStillIdle && this.#idle ? this.#idle.runs : await this.#runs();
    await Promise.all(runs.filter(({ ended }) => !ended).map(({ runId }) => this.log.cancel(runId)));
  }

  get #isHostIdle() {
    return this.log._leases.all.every(({ waits }) => waits?.rests);
  }

  /**
   * Reports whether a host of this trial is about to claim a run.
   * @param {RunInfo} run
   */
  #getsHost({ agent, wait }) {
    return this.#served.has(agent) && !["thread", "caller", "limit"].includes(wait?.for ?? "");
  }

  async #runs() {
    const runs = [];
    for await (const run of this.log.runs({ prefix: this.prefix })) runs.unshift(run);
    return runs;
  }

  /** Creates a host, and calls the user's functions that create its agents. Only the first host can die. */
  async #startHost() {
    const isFirst = this.hosts.length === 0;
    const host = new CrashingHost((point) => {
      this.changes++;
      if (!isFirst) return false;
      this.points.push(point);
      return this.#diesAt(point);
    }, this.#began);
    this.hosts.push(host);
    host.signal.addEventListener("abort", () => (this.#livingHost = undefined));
    /** @type {Effect} */
    const effect = (name, key) => {
      const caller = current.getStore() ?? { trial: this, host };
      caller.trial.effects.add(caller.host, name, key);
    };
    const { create, agents, summarize } = this.#subject;
    const agent = await current
      .run({ trial: this, host }, async () => create(effect))
      .catch((cause) => {
        throw new Error(`${usage}, but it has thrown ${textOf(cause)}`, { cause });
      });
    if (typeof agent !== "function") throw new TypeError(usage);
    const children =
      (typeof agents === "function" ? await current.run({ trial: this, host }, async () => agents(effect)) : agents) ??
      {};
    if (typeof children !== "object" || Symbol.iterator in children)
      throw optionError("agents", "an object with an agent for each name", children);
    const all = new Map([
      [/** @type {string | undefined} */ (undefined), summarizing(agent, summarize)],
      ...Object.entries(children),
    ]);
    for (const [name, child] of all)
      if (typeof child !== "function") throw new TypeError(`crashTest: agents.${name} must be a function`);
    return { host, agents: all };
  }

  /**
   * Calls an agent on the living host, and records its input and its result.
   * @param {ServeContext} run
   * @param {string | undefined} name
   */
  async #work(run, name) {
    this.changes++;
    this.#livingHost ??= this.#startHost();
    const { host, agents } = await this.#livingHost.catch((error) => {
      this.#broken ??= { error };
      return Promise.reject(this.#broken.error);
    });
    host.attach(run, this.log.holder, name);
    const seen = this.seen.get(run.runId) ?? { input: structuredClone(run.input) };
    this.seen.set(run.runId, seen);
    if (this.#subject.declared) Object.assign(run, { input: withFirstInput(run.input, run.firstInput) });
    const result = await current.run({ trial: this, host }, /** @type {Agent} */ (agents.get(name)), run);
    if (typeof result === "function" && name !== undefined)
      this.#broken ??= { error: new TypeError(`crashTest: agents.${name} returns a function. ${childUsage}`) };
    /** @type {Steps} */
    const steps = /** @type {any} */ (run)[stepsSymbol];
    // `answerOf` converts the result to JSON. An agent without steps that returns a source of events has no result.
    if (!host.signal.aborted && (steps.used || !isSource(result)))
      seen.result = () =>
        steps
          .answerOf(result)
          .catch(() => inspect(result, { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true }));
    return result;
  }

  /**
   * Creates the runs that resume new interrupts. It reports whether there were any.
   * @param {RunInfo[]} runs
   */
  async #resumeInterrupts(runs) {
    const { answer } = this.#subject;
    const interrupted = runs.filter(
      ({ runId, pendingInterrupts }) => answer && pendingInterrupts && !this.#resumed.has(runId),
    );
    for (const { runId, threadId, agent } of interrupted) {
      this.#resumed.add(runId);
      const resume = [];
      for await (const entry of this.log.interrupts({ threadId })) {
        if (entry.runId !== runId) continue;
        const interrupt = /** @type {Question} */ ({ ...entry, ...entry.interrupt });
        resume.push({ interruptId: entry.interruptId, status: "resolved", payload: await answer?.(interrupt) });
      }
      const metadata = threadId === this.threadId ? this.#subject.metadata : undefined;
      if (resume.length > 0)
        await this.log.ask(
          { resume },
          { threadId, agent, metadata, runId: `${this.prefix}answer-${this.#resumed.size}` },
        );
    }
    return interrupted.length > 0;
  }
}
