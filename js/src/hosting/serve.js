// Implements `serve`: the loop in which a host claims ready runs and calls the agent for each, up to its `concurrency`.
import { readInput, readMessages } from "../cluster/history.js";
import { readRun } from "../cluster/nodes.js";
import { hasCode } from "../errors.js";
import { givenUpError } from "../lease/held-run.js";
import { dropHeldRun } from "../lease/leases.js";
import { ConcurrencySlots } from "../lease/concurrency-slots.js";
import { pause, turn } from "../platform/timers.js";
import { onAbort, sharedSignal } from "../platform/abort-signals.js";
import { inputsOf } from "./run-inputs.js";
import { summarizing } from "./summarize-option.js";
/** @import { Claimed, Claims } from "../lease/claims.js" */
/** @import { Client, HeldRun, ServeContext, ServeOptions } from "../types.js" */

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
export class ServeLoop {
  #log;
  #claims;
  #agent;
  #options;
  #slots;
  #renewer;
  /**
   * The runs in progress, each with a promise for the end of its work.
   * @type {Map<HeldRun, Promise<void>>}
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
    this.#renewer = log._leases.upkeep();
    this.#slots = new ConcurrencySlots(options.concurrency, {
      onFree: () => this.#full?.abort(),
      onLack: () => claims.hurry?.(),
    });
  }

  /** Claims and executes runs. It settles when it claims no more, and all its runs have ended or were given up. */
  async run() {
    const stopListening = onAbort(sharedSignal(this.#options.signal), (cause) => {
      this.stop();
      for (const heldRun of this.#runs.keys()) heldRun.stop(givenUpError(cause));
    });
    try {
      await this.#claims.waitUntilSupported(this.#stop.signal);
      this.#lastWork = performance.now();
      while (!this.#stop.signal.aborted) {
        if (this.#slots.free > 0) await this.#claim();
        else await this.#whileFull();
      }
    } finally {
      await Promise.all(this.#runs.values());
      await this.#claims.leave();
      stopListening();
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
    for (const heldRun of this.#runs.keys()) heldRun.abandon();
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
    const max = Math.min(this.#slots.free, this.#claims.portion);
    /** @type {Claimed[]} */
    let runs = [];
    this.#slots.reserve(max);
    try {
      runs = await this.#claims.next(max, Math.ceil(claimMs), signal);
    } finally {
      this.#slots.giveBack(max - runs.length);
    }
    await Promise.all(runs.map((run) => this.#begin(run)));
    if (runs.length > 0) return turn(); // the agents begin before the next claim
    if (performance.now() >= idleAt) return this.stop();
    if (this.#slots.free > 0) await pause(Math.max(began + emptyMs - performance.now(), 0), signal);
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
    const slot = this.#slots.assign();
    // A run that stays here while it waits for children would keep this host from becoming idle.
    const stayMs = this.#options.idleMs === Infinity ? run.stayMs : 0;
    const heldRun = this.#log._leases.adopt({ ...run, stayMs }, slot, this.#renewer);
    if (this.#stop.signal.aborted) {
      await heldRun.release().catch(() => {}); // the lease expires by itself
      slot.leave();
      dropHeldRun(heldRun);
      return;
    }
    const work = this.#execute(heldRun, run)
      .catch((error) => console.error(`runlog: run ${run.runId} failed:`, error))
      .finally(() => {
        this.#runs.delete(heldRun);
        this.#lastWork = performance.now();
        slot.leave();
      });
    this.#runs.set(heldRun, work);
  }

  /**
   * Executes a run, and reports its outcome.
   * @param {HeldRun} heldRun
   * @param {Claimed} run
   */
  async #execute(heldRun, run) {
    const { onTakeover, onEnd, result, declared, summarize } = this.#options;
    const nodes = this.#log._nodes;
    const agent = summarizing(this.#agent, summarize, run.messages);
    const { tail } = heldRun;
    const input = run.input ?? (await readInput(nodes, heldRun).catch((error) => heldRun.stop(error))) ?? {};
    const { runId, threadId, done } = this.#log._start(heldRun, agent, { input, onTakeover, result }, async (steps) => {
      const messages = summarize ? [] : await steps.completed(await readMessages(nodes, heldRun, run));
      const { metadata = {} } = run.metadata
        ? run
        : await readRun(nodes, run.runId, { signal: heldRun.signal, patienceMs: Infinity });
      const inputs = await inputsOf(nodes, heldRun, input, declared);
      heldRun.signal.throwIfAborted();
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
