// Implements `serve`: the loop in which a host gets ready runs from the cluster, and calls the agent for each.
//
// The host gets runs with claims. A claim is a long poll that returns ready runs with their leases. Each run occupies
// one of `concurrency` slots. While slots are free, the host claims runs for them. While all are taken, it sends
// heartbeats, which are claims for zero runs. The loop ends with `stop`, with the caller's signal, or when the host has
// had no run for `idleMs`.
import { givenUpError } from "../lease/held-run-errors.js";
import { dropHeldRun } from "../lease/held-run-registry.js";
import { ConcurrencySlots } from "../lease/concurrency-slots.js";
import { pause, turn } from "../platform/timers.js";
import { onAbort, sharedSignal } from "../platform/abort-signals.js";
import { executeClaimedRun } from "./claimed-run.js";
/** @import { Claimed, Claims } from "../lease/claims.js" */
/** @import { Client, HeldRun } from "../types.js" */
/** @import { Agent, RunOptions } from "./claimed-run.js" */

/** @typedef {RunOptions & { concurrency: number, idleMs: number }} Options */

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
  #leaseRenewer;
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
  #heartbeats;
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
    this.#leaseRenewer = log._leases.upkeep();
    this.#slots = new ConcurrencySlots(options.concurrency, {
      onFree: () => this.#heartbeats?.abort(),
      // A run gives up its slot while it waits for children. When it needs one again, the open claim can have reserved
      // all free slots. `hurry` ends that claim early.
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
      // The wait for an upgrade of the cluster does not count as idle time.
      await this.#claims.waitForUpgrade(this.#stop.signal);
      this.#lastWorkAt = performance.now();
      while (!this.#stop.signal.aborted) {
        if (this.#slots.free > 0) await this.#claim();
        else await this.#sendHeartbeats();
      }
    } finally {
      await Promise.all(this.#runs.values());
      // Tell the cluster that this host is gone, so that the next ready run wakes another one at once.
      await this.#claims.leave();
      stopListening();
    }
  }

  /** Stops claiming runs. The runs in progress continue. */
  stop() {
    this.#stop.abort();
    this.#heartbeats?.abort();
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
    const waitMs = claimWaitMs(idleMs, Math.max(idleAt - began, 0));
    // `portion` limits one claim, so that the fastest host does not take a whole burst of runs.
    const max = Math.min(this.#slots.free, this.#claims.portion);
    /** @type {Claimed[]} */
    let runs = [];
    this.#slots.reserve(max);
    try {
      runs = await this.#claims.next(max, waitMs, signal);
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
    this.#heartbeats = new AbortController();
    const { signal } = this.#heartbeats;
    await pause(firstHeartbeatMs, signal);
    while (!signal.aborted) {
      await this.#claims.next(0, maxClaimWaitMs, signal);
      await pause(minClaimIntervalMs, signal);
    }
    this.#heartbeats = undefined;
  }

  /**
   * Starts the work on a run, or releases a run that has arrived after the stop.
   * @param {Claimed} run
   */
  async #begin(run) {
    // The run gets one of the slots that `#claim` has reserved, and frees it with `leave`.
    const slot = this.#slots.assign();
    // A host may keep a run that only waits for its children, for up to `stayMs`. That would keep the host from
    // becoming idle, so a host with `idleMs` does not do it.
    const stayMs = this.#options.idleMs === Infinity ? run.stayMs : 0;
    const heldRun = this.#log._leases.adopt({ ...run, stayMs }, slot, this.#leaseRenewer);
    if (this.#stop.signal.aborted) {
      await heldRun.release().catch(() => {}); // the lease expires by itself
      slot.leave();
      dropHeldRun(heldRun);
      return;
    }
    const work = executeClaimedRun(this.#log, heldRun, run, this.#agent, this.#options)
      .catch((error) => console.error(`runlog: run ${run.runId} failed:`, error))
      .finally(() => {
        this.#runs.delete(heldRun);
        this.#lastWorkAt = performance.now();
        slot.leave();
      });
    this.#runs.set(heldRun, work);
  }
}

/**
 * Returns how long a claim may wait for a run. The runs in progress can end during the claim, so the wait is limited to
 * `idleMs` even if the host is busy now.
 * @param {number} idleMs
 * @param {number} untilIdleMs what is left of the idle time. It is Infinity while runs are in progress
 */
const claimWaitMs = (idleMs, untilIdleMs) =>
  Math.ceil(Math.min(maxClaimWaitMs, untilIdleMs, Math.max(idleMs, minBusyClaimWaitMs)));
