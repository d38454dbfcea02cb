// Implements `serve`: the loop in which a host claims ready runs and calls the agent for each, up to its `concurrency`.
import { readInput, readMessages } from "../cluster/history.js";
import { readRun } from "../cluster/nodes.js";
import { hasCode } from "../errors.js";
import { givenUp } from "../lease/held-run.js";
import { drop } from "../lease/leases.js";
import { Seats } from "../lease/concurrency-slots.js";
import { pause, turn } from "../platform/timers.js";
import { onAbort, shared } from "../platform/abort-signals.js";
import { inputsOf } from "./run-inputs.js";
import { summarizing } from "./summarize-option.js";
/** @import { Claimed, Claims } from "../lease/claims.js" */
/** @import { Client, Hold, ServeContext, ServeOptions } from "../types.js" */

/**
 * @typedef {(context: ServeContext) => any} Agent
 * @typedef {ServeOptions & { concurrency: number, idleMs: number, declared: boolean }} Options
 */

/** How long a claim waits for a run. It is short, so that a host soon leaves a node that hangs. */
const waitMs = 5000;
/** The least time between two claims that get nothing. */
const emptyMs = 50;
/**
 * A full host first waits this long for a free slot, without a request. So short runs cost no claim that must be
 * aborted.
 */
const fullMs = 250;

/** One call of `serve`: a loop of claims, and the runs that they have given. */
export class Serving {
  #log;
  #claims;
  #agent;
  #options;
  #seats;
  #upkeep;
  /**
   * The runs in progress, each with a promise for the end of its work.
   * @type {Map<Hold, Promise<void>>}
   */
  #runs = new Map();
  /** Aborts when no more runs are wanted. */
  #stop = new AbortController();
  /**
   * Set while all slots are taken. It aborts when one becomes free.
   * @type {AbortController | undefined}
   */
  #full;
  #lastWork = performance.now();

  /**
   * @param {Client} log
   * @param {Claims} claims
   * @param {Agent} agent
   * @param {Options} options
   */
  constructor(log, claims, agent, options) {
    this.#log = log;
    this.#claims = claims;
    this.#agent = agent;
    this.#options = options;
    this.#upkeep = log._leases.upkeep();
    this.#seats = new Seats(options.concurrency, { onFree: () => this.#full?.abort(), onLack: () => claims.hurry?.() });
  }

  /** Claims and executes runs. It settles when it claims no more, and all its runs have ended or were given up. */
  async run() {
    const unfollow = onAbort(shared(this.#options.signal), (cause) => {
      this.stop();
      for (const hold of this.#runs.keys()) hold.stop(givenUp(cause));
    });
    try {
      await this.#claims.possible(this.#stop.signal);
      this.#lastWork = performance.now();
      while (!this.#stop.signal.aborted) {
        if (this.#seats.free > 0) await this.#claim();
        else await this.#whileFull();
      }
    } finally {
      await Promise.all(this.#runs.values());
      await this.#claims.leave();
      unfollow();
    }
  }

  /** Ends the claims. The runs go on. */
  stop() {
    this.#stop.abort();
    this.#full?.abort();
  }

  /** Ends the last requests, because the time of a drain is over. */
  abandon() {
    this.#claims.abandon();
    for (const hold of this.#runs.keys()) hold.abandon();
  }

  /**
   * Claims runs for the free slots. It also stops an idle host, because only a response of the cluster can show that
   * there is no work.
   */
  async #claim() {
    const { idleMs } = this.#options;
    const { signal } = this.#stop;
    const began = performance.now();
    const idleAt = this.#runs.size === 0 ? this.#lastWork + idleMs : Infinity;
    const untilIdleMs = Math.max(idleAt - began, 0);
    // The runs in progress can end during the claim, and the host can then become idle. So `idleMs` limits it, too.
    const claimMs = Math.min(waitMs, untilIdleMs, Math.max(idleMs, fullMs));
    const max = Math.min(this.#seats.free, this.#claims.portion);
    /** @type {Claimed[]} */
    let runs = [];
    this.#seats.reserve(max);
    try {
      runs = await this.#claims.next(max, Math.ceil(claimMs), signal);
    } finally {
      this.#seats.giveBack(max - runs.length);
    }
    await Promise.all(runs.map((run) => this.#begin(run)));
    if (runs.length > 0) return turn(); // the agents begin before the next claim
    if (performance.now() >= idleAt) return this.stop();
    if (this.#seats.free > 0) await pause(Math.max(began + emptyMs - performance.now(), 0), signal);
  }

  /** Sends claims for no runs until a slot is free. They tell the cluster that this host is alive. */
  async #whileFull() {
    this.#full = new AbortController();
    const { signal } = this.#full;
    await pause(fullMs, signal);
    while (!signal.aborted) {
      await this.#claims.next(0, waitMs, signal);
      await pause(emptyMs, signal);
    }
    this.#full = undefined;
  }

  /**
   * Starts the work on a run, or releases a run that has arrived after the stop.
   * @param {Claimed} run
   */
  async #begin(run) {
    const seat = this.#seats.seat();
    // A run that stays here while it waits for children would keep this host from becoming idle.
    const stayMs = this.#options.idleMs === Infinity ? run.stayMs : 0;
    const hold = this.#log._leases.adopt({ ...run, stayMs }, seat, this.#upkeep);
    if (this.#stop.signal.aborted) {
      await hold.release().catch(() => {}); // the lease expires by itself
      seat.leave();
      drop(hold);
      return;
    }
    const work = this.#answer(hold, run)
      .catch((error) => console.error(`runlog: run ${run.runId} failed:`, error))
      .finally(() => {
        this.#runs.delete(hold);
        this.#lastWork = performance.now();
        seat.leave();
      });
    this.#runs.set(hold, work);
  }

  /**
   * Executes a run, and reports its outcome.
   * @param {Hold} hold
   * @param {Claimed} run
   */
  async #answer(hold, run) {
    const { onTakeover, onEnd, result, declared, summarize } = this.#options;
    const nodes = this.#log._nodes;
    const agent = summarizing(this.#agent, summarize, run.messages);
    const { tail } = hold;
    const input = run.input ?? (await readInput(nodes, hold).catch((error) => hold.stop(error))) ?? {};
    const { runId, threadId, done } = this.#log._start(hold, agent, { input, onTakeover, result }, async (steps) => {
      const messages = summarize ? [] : await steps.completed(await readMessages(nodes, hold, run));
      const { metadata = {} } = run.metadata
        ? run
        : await readRun(nodes, run.runId, { signal: hold.signal, patienceMs: Infinity });
      const inputs = await inputsOf(nodes, hold, input, declared);
      hold.signal.throwIfAborted();
      return Object.assign(inputs, {
        takenOver: tail > 1, // the first event is RUN_STARTED, which `ask` has written
        messages,
        metadata,
        agent: run.agent,
        callerRunId: this.#log._tenant.inProgram(run.callerRunId),
        callerStatus: run.callerStatus,
      });
    });
    const outcome = await done;
    const callOnEnd = async () => onEnd?.({ runId, threadId, ...outcome });
    callOnEnd().catch((error) => console.error("runlog: onEnd failed:", error));
    // The log may not have the text of this error, so nobody would see it.
    if (!onEnd && outcome.error && (outcome.status === "released" || outcome.status === "failed")) {
      const wasGivenBack = hasCode(outcome.error, "steps_diverged") && outcome.status === "released";
      const what = wasGivenBack ? `this host gives run ${runId} back` : `run ${runId} failed`;
      console.error(`runlog: ${what}:`, outcome.error);
    }
  }
}
