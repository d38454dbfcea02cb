// A host gets its runs with claims: long polls that return ready runs with their leases. Each claim has an idempotency
// key. A retry with that key ends the claim's wait and returns the same runs, so none is lost with a response.
import { explainClaimError } from "../cluster/credential-checks.js";
import { runPath } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { pause } from "../platform/timers.js";
import { Clock } from "./clock.js";
/** @import { Init, Json, Nodes, RunDetails } from "../types.js" */

/**
 * @typedef {Pick<RunDetails, "runId" | "threadId" | "epoch" | "tail" | "takeoverMs"> & Partial<RunDetails> & Granted}
 *   Claimed a run whose lease a claim has given to this process
 *
 * @typedef {Object} Granted what a claimed run has beside the run's own fields
 * @property {Clock} clock
 * @property {string} instance names the call of `serve`
 * @property {number} askedAt the lease has not begun before this time of `performance.now`
 * @property {string} [token] of the claim's response
 * @property {number} [stayMs] how long the host may keep the run while it only waits for children
 * @property {unknown[]} [records] is empty if the run has no step records to read
 * @property {unknown[]} [earlier] is empty if the run continues no steps of earlier runs
 * @property {Json} [input] is absent if the response would have been too large or too slow
 * @property {Json[]} [messages] is absent in the same cases, and if the conversation is long
 * @property {Json} [metadata] is absent in the same cases
 * @property {string[]} [runIds] of the branch of `messages`, if the node names them
 *
 * @typedef {{ holder: string, agent?: string, prefix: string, leaseMs: number, takeoverMs: number, maxTakeovers: number
 *   }} Wanted the fields that all claims of one `serve` have
 *
 * @typedef {{ runId: string, epoch: number }} Lease
 */

/** The most runs that one claim can request. */
const maxRuns = 1000;
/**
 * A claim requests at least `minPortion` runs, and at most `portionGrowth` times as many as the last claim has got. So
 * the fastest host does not take a whole burst of runs.
 */
const minPortion = 4;
const portionGrowth = 1.5;
/** The pause between the retries that end a claim early. */
const hurryIntervalMs = 50;
/** The timeout of the request with which a host says that it leaves. */
const leaveMs = 1000;
/** A longer conversation does not come with its claim. The host reads what its cache of the thread lacks. */
const messageBytes = 128 << 10;
/** With this value of the parameter `confirmed`, a node asks before each takeover. See `#send`. */
const nothingConfirmed = "none";

/** Sends the claims of one call of `serve`. */
export class Claims {
  #nodes;
  #claimFields;
  #worksUnder;
  #summarizeAboveChars;
  /** Identifies this call of `serve`. The cluster does not offer it a run again that it has given back. */
  #instance = crypto.randomUUID();
  /** The most runs that the next claim should request. `serve` applies this limit to the `max` of `next`. */
  portion = minPortion;
  /**
   * The key of the claims, until one has got runs. A proxy can deliver an abandoned attempt after its retry has
   * responded. That attempt then gets the next run, and only a claim with its key hears of it.
   */
  #key = crypto.randomUUID();
  #hasClaimed = false;
  /** Aborts the requests that can follow the end of the claims: retries, and `leave`. */
  #abandon = new AbortController();
  /**
   * Ends the wait of the claim in progress. `serve` calls it when a run needs a slot that the claim has reserved.
   * @type {(() => void) | undefined}
   */
  hurry;

  /**
   * @param {Nodes} nodes
   * @param {Wanted} wanted
   * @param {(lease: Lease) => boolean} worksUnder whether this host still works under a lease
   * @param {number} [aboveChars] from the option `summarize`: the length above which a conversation is summarized
   */
  constructor(nodes, wanted, worksUnder, aboveChars) {
    this.#worksUnder = worksUnder;
    this.#summarizeAboveChars = aboveChars;
    this.#nodes = nodes;
    this.#claimFields = wanted;
  }

  /**
   * Resolves when the cluster has the level of this package, or the signal aborts.
   * @param {AbortSignal} signal
   */
  async waitForUpgrade(signal) {
    let hasWarned = false;
    while (!signal.aborted) {
      try {
        return await this.#nodes.levelCheck.wait(Infinity, signal);
      } catch (error) {
        if (signal.aborted) return;
        if (!hasCode(error, "upgrade_pending")) throw error;
        if (!hasWarned) console.warn(`runlog: ${error.message}. Until then, this process serves no runs.`);
        hasWarned = true;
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
    const key = max === 0 ? crypto.randomUUID() : this.#key; // a full host has no slot for the runs of that key
    this.#hasClaimed = true;
    try {
      // The node can hold the request for `waitMs`, so the timeout of one attempt must be longer.
      const attemptMs = Math.max(waitMs, 5000) + 2000;
      const claim = this.#send(key, max, waitMs, { signal, patienceMs: Infinity, attemptMs, polls: true });
      const runs = await this.#awaitOrHurry(key, max, claim);
      if (runs.length > 0) this.#key = crypto.randomUUID();
      this.portion = Math.min(Math.max(minPortion, Math.floor(runs.length * portionGrowth)), maxRuns);
      return runs;
    } catch (error) {
      if (!signal.aborted) throw await explainClaimError(this.#nodes, error, this.#claimFields.prefix);
      // The signal has aborted. A claim for no runs cannot have got any.
      if (max === 0) return [];
      // The response may be on its way. A retry ends the claim, and gets its runs. If it fails, their leases expire.
      return this.#retry(key);
    }
  }

  /**
   * Tells the cluster that this host is gone, so that the next ready run wakes another one at once. If this request
   * fails, the cluster notices only after the time of a lease.
   */
  async leave() {
    if (!this.#hasClaimed) return;
    const init = {
      method: "POST",
      json: { ...this.#claimFields, max: 0 },
      signal: this.#abandon.signal,
      patienceMs: leaveMs,
      attemptMs: leaveMs,
    };
    await this.#nodes.json(`/v1/claims?instance=${this.#instance}&leaves=true`, init).catch(() => {});
  }

  /** Aborts the remaining requests. A drain (a graceful stop) calls this when its time is over. */
  abandon() {
    this.#abandon.abort();
  }

  /**
   * Returns the runs of a claim, and meanwhile lets `hurry` end its wait. `hurry` sends retries until the claim
   * responds, because a retry can reach the node before the claim. It does not abort the claim, or its runs could get
   * lost.
   * @param {string} key
   * @param {number} max
   * @param {Promise<Claimed[]>} claim
   */
  async #awaitOrHurry(key, max, claim) {
    const responded = new AbortController();
    /** @type {Claimed[]} */
    const runs = [];
    const retryUntilResponse = async () => {
      while (!responded.signal.aborted) {
        runs.push(...(await this.#retry(key)));
        await pause(hurryIntervalMs, responded.signal);
      }
    };
    /** @type {Promise<void> | undefined} */
    let retrying;
    const hurry = () => {
      retrying ??= retryUntilResponse();
    };
    // A claim for no runs has reserved no slot, so nobody needs to end it early.
    this.hurry = max === 0 ? undefined : hurry;
    runs.push(...(await claim.finally(() => responded.abort())));
    await retrying;
    // The claim and its retries return the same runs.
    const runsById = new Map(runs.map((run) => [run.runId, run]));
    return [...runsById.values()];
  }

  /**
   * Retries a claim, which ends its wait. It returns the claim's runs, or none if it fails. It sends `max: 0`, so that
   * it takes no further runs.
   * @param {string} key
   */
  #retry(key) {
    return this.#send(key, 0, 0, { signal: this.#abandon.signal, patienceMs: 2000, attemptMs: 5000 }).catch(() => []);
  }

  /**
   * Sends a claim, and returns its runs.
   *
   * Before the node lets this host take runs over, it responds with their expired leases and a confirmation token. This
   * host may itself still work under some of those leases. Then it renews them, and claims again. Otherwise it claims
   * again with the token, which allows the takeover.
   * @param {string} key
   * @param {number} max
   * @param {number} waitMs
   * @param {Init} init
   * @param {string} [confirmed] the confirmation token
   * @returns {Promise<Claimed[]>}
   */
  async #send(key, max, waitMs, init, confirmed = nothingConfirmed) {
    const sentAt = performance.now();
    const response = await this.#nodes.json(this.#pathOf(confirmed), {
      ...init,
      method: "POST",
      headers: { "Idempotency-Key": key },
      json: { ...this.#claimFields, max, waitMs },
      withToken: true,
    });
    const { runs, expired, confirmation, waitedMs = 0, stayMs, token, ...clockReading } = response;
    if (confirmation) {
      const ownLeases = expired.filter(this.#worksUnder);
      if (!(await this.#renew(ownLeases, init.signal))) return [];
      return this.#send(key, max, 0, init, ownLeases.length > 0 ? nothingConfirmed : confirmation);
    }
    const roundTripMs = performance.now() - sentAt - waitedMs;
    const clock = new Clock(clockReading, roundTripMs);
    const askedAt = max === 0 ? -Infinity : sentAt + waitedMs; // a retry gets the leases of an earlier request
    return runs.map((/** @type {Claimed} */ run) => ({
      ...run,
      clock,
      askedAt,
      stayMs,
      token,
      instance: this.#instance,
    }));
  }

  /** @param {string} confirmed */
  #pathOf(confirmed) {
    const summaryQuery = this.#summarizeAboveChars ? `&summarized=true&aboveChars=${this.#summarizeAboveChars}` : "";
    return `/v1/claims?instance=${this.#instance}&confirmed=${confirmed}&messageBytes=${messageBytes}${summaryQuery}`;
  }

  /**
   * Renews leases, and reports whether all renewals have succeeded.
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
