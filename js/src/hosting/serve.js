// Implements `serve`: the loop in which a host gets ready runs from the cluster, and calls the agent for each.
//
// The host gets runs with claims. A claim is a long poll that returns ready runs with their leases. Each run occupies
// one of `concurrency` slots. While slots are free, the host claims runs for them. While all are taken, it sends
// heartbeats, which are claims for zero runs. The loop ends with `stop`, with the caller's signal, or when the host has
// had no run for `idleMs`.
import { readInput, readMessages } from "../cluster/run-history.js";
import { readRun } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { givenUpError } from "../lease/held-run-errors.js";
import { dropHeldRun } from "../lease/held-run-registry.js";
import { ConcurrencySlots } from "../lease/concurrency-slots.js";
import { pause, turn } from "../platform/timers.js";
import { onAbort, sharedSignal } from "../platform/abort-signals.js";
import { inputsOf } from "./run-input.js";
import { summarizing } from "./summarize-option.js";
/** @import { Claimed, Claims } from "../lease/claims.js" */
/** @import { Client, HeldRun, Outcome, ServeContext, ServeOptions } from "../types.js" */

/**
 * @typedef {(context: ServeContext) => any} Agent
 * @typedef {ServeOptions & { concurrency: number, idleMs: number, declared: boolean }} Options `declared`: whether
 *   the agent has a declared input type. See `inputsOf`
 */

/** How long a claim waits for a run. It is short, so that a host soon leaves a node that hangs. */
const maxClaimWaitMs = 5000;
/** The least time between two claims that return no runs. It prevents a busy loop if a node responds at once. */
const minClaimIntervalMs = 50;
/**
 * When all slots are taken, the host waits this long before its first heartbeat. A short run frees its slot earlier,
 * and so causes no request that must be aborted.
 */
const firstHeartbeatMs = 250;
/** Even with a shorter `idleMs`, a claim may wait this long while runs are in progress. */
const minBusyClaimWaitMs = 250;

/** One call of `serve`: its loop of claims, and the runs that it is executing. */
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
   * Set while all slots are taken. It aborts when a slot becomes free, which ends the heartbeats.
   * @type {AbortController | undefined}
   */
  #full;
  /** When the last run ended, or the loop began. The idle time counts from here. */
  #lastWorkAt = performance.now();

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
    // `upkeep` returns the object that renews the leases of this loop's runs.
    this.#renewer = log._leases.upkeep();
    this.#slots = new ConcurrencySlots(options.concurrency, {
      onFree: () => this.#full?.abort(),
      // A run needs its slot back, but the open claim has reserved all free ones. `hurry` ends that claim early.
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
      // An old cluster has no claims. The wait for its upgrade does not count as idle time.
      await this.#claims.waitUntilSupported(this.#stop.signal);
      this.#lastWorkAt = performance.now();
      while (!this.#stop.signal.aborted) {
        if (this.#slots.free > 0) await this.#claim();
        else await this.#sendHeartbeats();
      }
    } finally {
      await Promise.all(this.#runs.values());
      await this.#claims.leave();
      stopListening();
    }
  }

  /** Stops claiming runs. The runs in progress continue. */
  stop() {
    this.#stop.abort();
    this.#full?.abort();
  }

  /** Aborts the remaining requests, such as releases. A drain (a graceful stop) calls this when its time is over. */
  abandon() {
    this.#claims.abandon();
    for (const heldRun of this.#runs.keys()) heldRun.abandon();
  }

  /**
   * Sends one claim for the free slots, and starts the runs that it returns. If it returns none and the idle time is
   * over, this stops the loop. A timer could not do that, because only the cluster knows whether there is work.
   */
  async #claim() {
    const { idleMs } = this.#options;
    const { signal } = this.#stop;
    const began = performance.now();
    const idleAt = this.#runs.size === 0 ? this.#lastWorkAt + idleMs : Infinity;
    const untilIdleMs = Math.max(idleAt - began, 0);
    // The runs in progress can end during the claim. So the wait is limited to `idleMs` even if the host is busy now.
    const claimMs = Math.min(maxClaimWaitMs, untilIdleMs, Math.max(idleMs, minBusyClaimWaitMs));
    // `portion` limits one claim, so that the fastest host does not take a whole burst of runs.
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
    if (this.#slots.free > 0) await pause(Math.max(began + minClaimIntervalMs - performance.now(), 0), signal);
  }

  /** Sends heartbeats until a slot is free. They tell the cluster that this host is alive. */
  async #sendHeartbeats() {
    this.#full = new AbortController();
    const { signal } = this.#full;
    await pause(firstHeartbeatMs, signal);
    while (!signal.aborted) {
      await this.#claims.next(0, maxClaimWaitMs, signal);
      await pause(minClaimIntervalMs, signal);
    }
    this.#full = undefined;
  }

  /**
   * Starts the work on a run, or releases a run that has arrived after the stop.
   * @param {Claimed} run
   */
  async #begin(run) {
    const slot = this.#slots.assign();
    // A host may keep a run that only waits for its children, for up to `stayMs`. That would keep the host from
    // becoming idle, so a host with `idleMs` does not do it.
    const stayMs = this.#options.idleMs === Infinity ? run.stayMs : 0;
    // `adopt` makes a held run of the claimed one, and begins to renew its lease.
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
        this.#lastWorkAt = performance.now();
        slot.leave();
      });
    this.#runs.set(heldRun, work);
  }

  /**
   * Calls the agent for a run, and reports the outcome. The response to the claim usually has the run's input, messages
   * and metadata. This reads those that it lacks.
   * @param {HeldRun} heldRun
   * @param {Claimed} run
   */
  async #execute(heldRun, run) {
    const { onTakeover, onEnd, result, declared, summarize } = this.#options;
    const nodes = this.#log._nodes;
    const agent = summarizing(this.#agent, summarize, run.messages);
    const tailAtClaim = heldRun.tail;
    // If the input cannot be read, the run is stopped. It is started nevertheless, so that it gets an outcome.
    const stopRun = (/** @type {any} */ error) => heldRun.stop(error);
    let { input } = run;
    input ??= (await readInput(nodes, heldRun).catch(stopRun)) ?? {};
    // The last argument returns the run's part of the context that the agent gets.
    const { runId, threadId, done } = this.#log._start(heldRun, agent, { input, onTakeover, result }, async (steps) => {
      // With `summarize`, the wrapped agent sets the messages itself. Otherwise `completed` adds the tool results of
      // earlier runs that resumed the same interrupt, and did not finish.
      const messages = summarize ? [] : await steps.completed(await readMessages(nodes, heldRun, run));
      const { metadata = {} } = run.metadata
        ? run
        : await readRun(nodes, run.runId, { signal: heldRun.signal, patienceMs: Infinity });
      const inputs = await inputsOf(nodes, heldRun, input, declared);
      heldRun.signal.throwIfAborted();
      return Object.assign(inputs, {
        // `ask` has written the first event, RUN_STARTED. Any further event is from an earlier host.
        takenOver: tailAtClaim > 1,
        messages,
        metadata,
        agent: run.agent,
        // `inProgram` removes the tenant's prefix from an id of the cluster.
        callerRunId: this.#log._tenant.inProgram(run.callerRunId),
        callerStatus: run.callerStatus,
      });
    });
    const outcome = await done;
    const callOnEnd = async () => onEnd?.({ runId, threadId, ...outcome });
    callOnEnd().catch((error) => console.error("runlog: onEnd failed:", error));
    if (!onEnd) printFailure(runId, outcome);
  }
}

/**
 * Prints the error of a run that has failed, or that this host has released because of an error. The run's events
 * may not have the text of the error, so without `onEnd` nobody would see it.
 * @param {string} runId
 * @param {Outcome} outcome
 */
function printFailure(runId, { status, error }) {
  if (!error || (status !== "released" && status !== "failed")) return;
  const wasGivenBack = hasCode(error, "steps_diverged") && status === "released";
  const what = wasGivenBack ? `this host gives run ${runId} back` : `run ${runId} failed`;
  console.error(`runlog: ${what}:`, error);
}
