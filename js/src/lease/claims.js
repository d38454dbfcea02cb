import { explained } from "../cluster/access.js";
import { claimsLevel, lifetimesLevel } from "../cluster/levels.js";
import { runPath } from "../cluster/nodes.js";
import { hasCode } from "../errors.js";
import { pause } from "../platform/timers.js";
import { Clock } from "./clock.js";
/** @import { Init, Json, Level, Nodes, RunDetails } from "../types.js" */

/**
 * @typedef {Pick<RunDetails, "runId" | "threadId" | "epoch" | "tail" | "takeoverMs"> & Partial<RunDetails> & Granted}
 *   Claimed a run whose
 * lease a claim has given to this process
 * @typedef {Object} Granted
 * @property {Clock} clock
 * @property {string} instance names the call of `serve`
 * @property {number} askedAt the lease has not begun before this time of `performance.now`
 * @property {number} [stayMs] how long the host may keep the run while it only waits for children
 * @property {unknown[]} [records] empty, if the host has nothing to read
 * @property {unknown[]} [earlier] the same
 * @property {Json} [input] absent if the answer would have been too large or too slow
 * @property {Json[]} [messages] the same, and if they are long
 * @property {Json} [metadata] the same. An older node never sends it
 * @property {string[]} [runIds] of the branch of `messages`, if the node names them
 * @typedef {{ holder: string, agent?: string, prefix: string, leaseMs: number, takeoverMs: number, maxTakeovers: number
 *   }} Wanted
 * @typedef {{ runId: string, epoch: number }} Lease
 */

/** The most runs that one claim can ask for. */
const maxRuns = 1000;
/**
 * A claim asks for this many runs, or for half more than the last one has got. So the fastest host does not take a
 * whole burst.
 */
const fewRuns = 4;
/** How long a host tries to say that it leaves. */
const leaveMs = 1000;
/** A longer conversation does not come with its claim. The host reads what its copy of the thread lacks. */
const messageBytes = 128 << 10;
/** Makes a node ask before each takeover. */
const nothingConfirmed = "none";

/** Asks the cluster for the runs of one `serve`. */
export class Claims {
  #nodes;
  #level;
  #wanted;
  #isOwn;
  #aboveChars;
  /** By this name the cluster knows which runs this host has given back. */
  #instance = crypto.randomUUID();
  /** The most runs that the next claim asks for. */
  portion = fewRuns;
  #hasClaimed = false;
  /** Ends the requests that follow the last claim. */
  #abandon = new AbortController();
  /**
   * Ends the wait of the claim in progress.
   * @type {(() => void) | undefined}
   */
  hurry;

  /**
   * @param {Nodes} nodes
   * @param {Level} level
   * @param {Wanted} wanted
   * @param {(lease: Lease) => boolean} isOwn whether this host still works under a lease
   * @param {number} [aboveChars] of the option `summarize`
   */
  constructor(nodes, level, wanted, isOwn, aboveChars) {
    this.#isOwn = isOwn;
    this.#aboveChars = aboveChars;
    this.#nodes = nodes;
    this.#level = level;
    this.#wanted = wanted;
  }

  /**
   * Resolves when the cluster has claims, or the signal aborts. It does not wait for a cluster that lacks summaries.
   * @param {AbortSignal} signal
   */
  async possible(signal) {
    for (let warned = false; !signal.aborted; warned = true) {
      try {
        if (this.#aboveChars) await this.#level.need(lifetimesLevel, "summarize", signal, Infinity);
        return await this.#level.need(claimsLevel, "serve", signal, Infinity);
      } catch (error) {
        if (signal.aborted) return;
        if (this.#aboveChars || !hasCode(error, "upgrade_pending")) throw error;
        if (!warned) console.warn(`runlog: ${error.message}. Until then, this process serves no runs.`);
      }
    }
  }

  /**
   * Returns up to `max` runs. When the signal aborts, it returns the runs that the cluster has given until then.
   * @param {number} max
   * @param {number} waitMs
   * @param {AbortSignal} signal
   * @returns {Promise<Claimed[]>}
   */
  async next(max, waitMs, signal) {
    const key = crypto.randomUUID();
    this.#hasClaimed = true;
    try {
      const runs = await this.#unlessHurried(
        key,
        max,
        this.#send(key, max, waitMs, {
          signal,
          patienceMs: Infinity,
          attemptMs: Math.max(waitMs, 5000) + 2000,
          polls: true,
        }),
      );
      this.portion = Math.min(Math.max(fewRuns, Math.floor(runs.length * 1.5)), maxRuns);
      return runs;
    } catch (error) {
      if (!signal.aborted) throw await explained(this.#nodes, error, this.#wanted.prefix);
      if (max === 0) return [];
      // The answer may be on its way. A repetition ends the claim, and gets its runs. If it fails, their leases expire.
      return this.#repeat(key);
    }
  }

  /**
   * Says that this host is gone, so that the next ready run wakes another one at once. If it fails, that takes a lease.
   */
  async leave() {
    if (!this.#hasClaimed) return;
    const init = {
      method: "POST",
      json: { ...this.#wanted, max: 0 },
      signal: this.#abandon.signal,
      patienceMs: leaveMs,
      attemptMs: leaveMs,
    };
    await this.#nodes.json(`/v1/claims?instance=${this.#instance}&leaves=true`, init).catch(() => {});
  }

  /** Ends the last requests, because the time of a drain is over. */
  abandon() {
    this.#abandon.abort();
  }

  /**
   * Lets `hurry` end a claim with repetitions. It does not abort the claim, because a repetition can overtake it,
   * and then nobody would get its runs.
   * @param {string} key
   * @param {number} max
   * @param {Promise<Claimed[]>} claim
   */
  async #unlessHurried(key, max, claim) {
    const answered = new AbortController();
    /** @type {Claimed[]} */
    const runs = [];
    const repeat = async () => {
      for (; !answered.signal.aborted; await pause(50, answered.signal)) runs.push(...(await this.#repeat(key)));
    };
    /** @type {Promise<void> | undefined} */
    let repeating;
    this.hurry = max === 0 ? undefined : () => void (repeating ??= repeat());
    runs.push(...(await claim.finally(() => answered.abort())));
    await repeating;
    return [...new Map(runs.map((run) => [run.runId, run])).values()];
  }

  /** @param {string} key */
  #repeat(key) {
    return this.#send(key, 0, 0, { signal: this.#abandon.signal, patienceMs: 2000, attemptMs: 5000 }).catch(() => []);
  }

  /**
   * Makes a claim. Before a takeover, the node names the expired leases. This host renews its own, and confirms the
   * others.
   * @param {string} key
   * @param {number} max
   * @param {number} waitMs
   * @param {Init} init
   * @param {string} [confirmed]
   * @returns {Promise<Claimed[]>}
   */
  async #send(key, max, waitMs, init, confirmed = nothingConfirmed) {
    const sentAt = performance.now();
    const short = this.#aboveChars ? `&summarized=true&aboveChars=${this.#aboveChars}` : "";
    const path = `/v1/claims?instance=${this.#instance}&confirmed=${confirmed}&messageBytes=${messageBytes}${short}`;
    const {
      runs,
      expired,
      confirmation,
      waitedMs = 0,
      stayMs,
      ...reading
    } = await this.#nodes.json(path, {
      ...init,
      method: "POST",
      headers: { "Idempotency-Key": key },
      json: { ...this.#wanted, max, waitMs },
    });
    if (confirmation) {
      const own = expired.filter(this.#isOwn);
      if (!(await this.#renew(own, init.signal))) return [];
      return this.#send(key, max, 0, init, own.length > 0 ? nothingConfirmed : confirmation);
    }
    const clock = new Clock(reading, performance.now() - sentAt - waitedMs);
    const askedAt = max === 0 ? -Infinity : sentAt + waitedMs; // a repetition gets the leases of an earlier request
    return runs.map((/** @type {Claimed} */ run) => ({ ...run, clock, askedAt, stayMs, instance: this.#instance }));
  }

  /**
   * Reports whether it has renewed all of these leases.
   * @param {Lease[]} leases
   * @param {AbortSignal | undefined} signal
   */
  async #renew(leases, signal) {
    try {
      for (const { runId, epoch } of leases) {
        await this.#nodes.json(`${runPath(runId)}/lease`, {
          method: "PUT",
          headers: { "Run-Epoch": String(epoch) },
          json: {},
          signal,
          patienceMs: 2000,
        });
      }
      return true;
    } catch {
      return false; // the next regular renewal deals with the cause
    }
  }
}
