// A crash test executes an agent many times, and each execution is a trial. One real client serves the runs of a trial.
// It hands each of them to the living one of the trial's simulated hosts, the first of which may die at a chosen point.
//
// The scheduler of the test *skips* sleeps, by moving the node's clock forward. It may do so only while the trial is
// idle, so a trial also tells it whether anything can still happen without a skip.
import { inspect } from "node:util";
import { Runlog } from "../../index.js";
import { withFirstInput } from "../hosting/run-input.js";
import { isSource } from "../event-sources/source-iteration.js";
import { executionSymbol } from "../steps/scope.js";
import { InterruptResumer } from "./interrupt-resumer.js";
import { TrialHosts } from "./trial-hosts.js";
import { msUntilDue, isAboutToWork, obstacleOf, onlyWaits } from "./trial-waits.js";
import { directFetch } from "./unmocked-fetch.js";
/** @import { Agent, CrashTestOptions, Effect } from "../../testing.js" */
/** @import { Client, Execution, RunInfo, ServeContext } from "../types.js" */
/** @import { Plan } from "./crashing-host.js" */

/**
 * What is tested: the options of `crashTest`, and its first argument as `create`, which returns the agent.
 * @typedef {CrashTestOptions & { create: (effect: Effect) => Agent | Promise<Agent> }} Subject
 * @typedef {Object} IdleState the state of an idle trial: nothing happens in it before some time has passed
 * @property {number} dueAt when the first sleep or timeout ends, as `performance.now` gives it. A skip outdates it.
 *   It is Infinity if nothing will happen
 * @property {boolean} hasLaterWait whether another sleep or timeout ends after that one
 * @property {RunInfo[]} runs the oldest first
 * @property {number} since when the trial was found idle, as `performance.now` gives it
 * @property {number} changes the number of the trial's changes at that time
 */

/** The longest lease that a node grants. */
const leaseMs = 600_000;
/** The children have names, and are served under them. The tested agent has none. */
const testedAgent = undefined;
const childUsage = "To report the effects of children, write agents: (effect) => ({ name: async (run) => { … } })";

/** One run of the agent with its decisions and children, and with at most one crash. */
export class Trial {
  #subject;
  #resumer;
  /** @type {Set<string | undefined>} the names of the children's agents, and `testedAgent` */
  #servedAgents = new Set();
  /** Counts all that happens in the trial. While it stays the same, the last idle state is still valid. */
  changes = 0;
  /** @type {IdleState | undefined} */
  #idle;
  /**
   * Set if the test itself has failed, for example because of a wrong option. `idleState` throws the error.
   * @type {{ error: unknown } | undefined}
   */
  #testFailure;
  /**
   * What the log does not show about each run, by its id. trial-report.js adds it to the trial's report.
   * @type {Map<string, { input: unknown, result?: () => Promise<unknown>, error?: unknown }>}
   */
  seen = new Map();

  /**
   * @param {string} url
   * @param {Subject} subject
   * @param {Plan} [plan] of the first host
   */
  constructor(url, subject, plan = { diesAt: () => false }) {
    this.#subject = subject;
    this.hosts = new TrialHosts(subject, plan, () => this.changes++);
    this.log = /** @type {Client} */ (
      /** @type {unknown} */ (new Runlog(url, { fetch: directFetch, leaseMs, takeoverMs: leaseMs }))
    );
    /** What the ids of all its runs and threads begin with. */
    this.prefix = `${crypto.randomUUID().slice(0, 8)}:`;
    this.threadId = `${this.prefix}thread`;
    this.#resumer = new InterruptResumer(this, subject);
  }

  /** Starts the first host, and creates the run. */
  async start() {
    const { agents } = await this.hosts.living();
    await this.log.ask(/** @type {Record<string, unknown>} */ (this.#subject.input ?? {}), {
      threadId: this.threadId,
      runId: `${this.prefix}run`,
      metadata: this.#subject.metadata,
    });
    const onEnd = (/** @type {{ runId: string, error?: unknown }} */ { runId, error }) => {
      this.changes++;
      if (error !== undefined) Object.assign(this.seen.get(runId) ?? {}, { error });
    };
    this.#servedAgents = new Set(agents.keys());
    for (const agent of this.#servedAgents) {
      this.log
        .serve((run) => this.#work(run, agent), { agent, prefix: this.prefix, onEnd })
        .catch((error) => (this.#testFailure ??= { error }));
    }
  }

  /**
   * Resumes the open interrupts, and returns the idle state. It returns undefined while a run works, or can begin to
   * work.
   * @param {number} aheadMs how far the time of the log is ahead of `performance.now`
   * @returns {Promise<IdleState | undefined>}
   */
  async idleState(aheadMs) {
    if (this.#testFailure) throw this.#testFailure.error;
    if (this.isStillIdle) return this.#idle;
    if (!this.#isHostIdle) return undefined;
    const changes = this.changes;
    const heldRuns = this.log._leases.all;
    const runs = await this.#runs();
    const open = runs.filter(({ ended }) => !ended);
    if (open.some((run) => isAboutToWork(run, { heldRuns, servedAgents: this.#servedAgents }))) return undefined;
    if (await this.#resumer.resumeNew(runs)) return undefined;
    // Ask the cluster once for messages and ended children, because the long poll may not have reported them yet.
    await Promise.all(heldRuns.map(({ waits }) => waits?.lookAtWatched()));
    const since = performance.now();
    const dueInMs = msUntilDue(open, heldRuns, since, aheadMs); // for each sleep and each timeout
    this.#idle = { dueAt: since + Math.min(...dueInMs), hasLaterWait: dueInMs.length > 1, runs, since, changes };
    return this.isStillIdle ? this.#idle : undefined;
  }

  /** Whether the last result of `idleState` is still true. */
  get isStillIdle() {
    return this.#idle?.changes === this.changes && this.#isHostIdle && performance.now() < this.#idle.dueAt;
  }

  /** The scheduler calls this after a skip, which outdates `dueAt`. */
  discardIdleState() {
    this.changes++;
  }

  /**
   * Says why the tested run has not ended, although nothing more will happen. It returns undefined if the run has
   * ended.
   * @param {RunInfo[]} runs
   */
  obstacle(runs) {
    if (runs.every(({ threadId, ended }) => ended || threadId !== this.threadId)) return undefined;
    return obstacleOf(
      runs,
      { heldRuns: this.log._leases.all, servedAgents: this.#servedAgents },
      // The option `answer` decides interrupts. Without it, nobody resumes them.
      Boolean(this.#subject.answer),
    );
  }

  /** Stops the hosts. It also cancels the open runs, because each skip would wait for their hosts. */
  async stop() {
    await this.log.close();
    const runs = this.isStillIdle && this.#idle ? this.#idle.runs : await this.#runs();
    await Promise.all(runs.filter(({ ended }) => !ended).map(({ runId }) => this.log.cancel(runId)));
  }

  get #isHostIdle() {
    return this.log._leases.all.every(onlyWaits);
  }

  async #runs() {
    const newestFirst = await Array.fromAsync(this.log.runs({ prefix: this.prefix }));
    return newestFirst.reverse();
  }

  /**
   * Calls an agent on the living host, and records its input and its result.
   * @param {ServeContext} run
   * @param {string | undefined} name of a child's agent, or `testedAgent`
   */
  async #work(run, name) {
    this.changes++;
    const living = await this.hosts.living().catch((error) => {
      this.#testFailure ??= { error };
      return Promise.reject(this.#testFailure.error);
    });
    const { host } = living;
    // From now on, the run reports its crash points to the host, which may die at one of them.
    host.attach(run, this.log.holder, name);
    const seen = this.seen.getOrInsertComputed(run.runId, () => ({ input: structuredClone(run.input) }));
    // With the option `declared`, the input after a decision keeps the fields of the first input.
    if (this.#subject.declared) Object.assign(run, { input: withFirstInput(run.input, run.firstInput) });
    const result = await this.hosts.callAgent(living, name, run);
    // The user has probably written a child as `(effect) => async (run) => …`, which is the form of the tested agent.
    if (typeof result === "function" && name !== testedAgent)
      this.#testFailure ??= { error: new TypeError(`crashTest: agents.${name} returns a function. ${childUsage}`) };
    /** @type {Execution} */
    const execution = /** @type {any} */ (run)[executionSymbol];
    // An agent without steps that returns a source of events has no result.
    const hasResult = !host.signal.aborted && (execution.used || !isSource(result));
    if (hasResult) seen.result = () => comparableResult(execution, result);
    return result;
  }
}

/**
 * Returns the result of an agent as JSON, or as text if JSON cannot represent it.
 * @param {Execution} execution
 * @param {unknown} result
 */
function comparableResult(execution, result) {
  const asText = () => inspect(result, { depth: null, maxArrayLength: null, maxStringLength: null, sorted: true });
  return execution.answerOf(result).then((encoded) => encoded?.value, asText);
}
