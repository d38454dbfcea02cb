// The leases of one client. It gets a run in two ways: the cluster assigns one to its `serve` (`adopt`), or the program
// requests one (`acquire`). Either way, the client becomes the `keeper` of the run's `HeldRun`, and a renewer keeps the
// lease alive.
//
// A serverless platform can end the incoming request that works on a run, without any notice. The run is then an
// *orphan*: this process still lists it in `processHeldRuns`, which all its clients share, but nothing works on it.
import { RunlogError } from "../errors.js";
import { settlesWithin } from "../platform/timers.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { acquireById } from "./acquisition.js";
import { LeaseRenewer, needsLease } from "./renewal.js";
import { processHeldRuns, findHeldRun, dropHeldRun, dropIfOrphan } from "./held-run-registry.js";
import { heldRunOfClaim, requestLease } from "./held-run-creation.js";
/** @import { HeldRun } from "./held-run.js" */
/** @import { Nodes, RecordOptions } from "../types.js" */
/** @import { Host } from "./held-run-creation.js" */

/**
 * @typedef {RecordOptions & { retries?: boolean }} Wanted the run to acquire. `retries`: the caller can continue a
 *   failed run
 *
 * @typedef {HeldRun["use"]} Use what the process does with a run. The default, "written", means that it writes events
 */

/**
 * The time that an acquisition may take in addition to its `waitMs`. After that, the serverless platform has probably
 * ended its request, and other acquisitions of the run stop waiting for it.
 */
const maxAcquireMs = 90_000;

export class Leases {
  #nodes;
  #defaults;
  #holder;
  /**
   * The acquisitions in progress, by run. A later one for the same run waits for `settled`, but not past `until`.
   * @type {Map<string, { settled: Promise<unknown>, until: number }>}
   */
  #acquiring = new Map();
  /**
   * The renewer of all runs. It is not set in runtimes where runs cannot share timers.
   * @type {LeaseRenewer | undefined}
   */
  #sharedRenewer;
  /** @type {WeakMap<HeldRun, LeaseRenewer>} */
  #renewers = new WeakMap();

  /**
   * @param {Nodes} nodes
   * @param {{ holder?: string, leaseMs: number, takeoverMs: number }} defaults
   */
  constructor(nodes, defaults) {
    this.#nodes = nodes;
    this.#defaults = defaults;
    this.#holder = defaults.holder;
  }

  /**
   * Starts to hold a run that the cluster has assigned. If another host had the run meanwhile, this process may still
   * work on it with an older epoch. That work is stopped.
   * @param {import("./claims.js").Claimed} run
   * @param {import("./concurrency-slots.js").Slot} slot
   * @param {LeaseRenewer} renewer
   */
  adopt(run, slot, renewer) {
    const { runId } = run;
    const older = findHeldRun(runId, this.holder);
    if (older) {
      older.stop(new RunlogError("fenced", `this process has got run ${runId} again, after its lease had expired`));
      dropHeldRun(older);
    }
    return this.#becomeKeeper(heldRunOfClaim(this.#hostWith(renewer), run, slot), "written", renewer);
  }

  /**
   * Creates a run, or takes over a run whose host is gone.
   * @param {Wanted} wanted
   * @param {Use} [use]
   * @returns {Promise<HeldRun>}
   */
  async acquire(wanted, use = "written") {
    const { runId } = wanted;
    const renewer = this.upkeep();
    const host = this.#hostWith(renewer);
    const keep = (/** @type {HeldRun} */ heldRun) => this.#becomeKeeper(heldRun, use, renewer);
    // Without an id, the cluster creates a new run, so nobody else can hold it.
    if (runId === undefined) return keep(await requestLease(host, wanted));

    // The acquisitions of one run take turns.
    for (;;) {
      const earlier = this.#acquiring.get(runId);
      if (!earlier || Date.now() >= earlier.until) break;
      await settlesWithin(earlier.settled, earlier.until - Date.now());
    }
    const acquisition = acquireById(host, { ...wanted, runId }, use, keep);
    const until = isBoundToRequests() ? Date.now() + (wanted.waitMs ?? 0) + maxAcquireMs : Infinity;
    const settled = acquisition.catch(() => {}).then(() => this.#acquiring.delete(runId));
    this.#acquiring.set(runId, { settled, until });
    return acquisition;
  }

  /**
   * @param {LeaseRenewer} renewer
   * @returns {Host}
   */
  #hostWith({ appends }) {
    const { leaseMs, takeoverMs } = this.#defaults;
    return { nodes: this.#nodes, appends, holder: this.holder, leaseMs, takeoverMs };
  }

  /**
   * Makes this client the one that renews a run's lease. Another client of this process may have done so until now.
   * @param {HeldRun} heldRun
   * @param {Use} use
   * @param {LeaseRenewer} renewer
   */
  #becomeKeeper(heldRun, use, renewer) {
    heldRun.use = use;
    const hadOtherKeeper = heldRun.keeper !== undefined && heldRun.keeper !== this;
    heldRun.shared ||= hadOtherKeeper;
    const keepsRenewer = heldRun.keeper === this && this.#renewers.get(heldRun) === renewer;
    if (!keepsRenewer) heldRun.keeper?.dropped(heldRun); // the old renewer stops watching the run
    heldRun.keeper = this;
    processHeldRuns.add(heldRun);
    this.#renewers.set(heldRun, renewer);
    renewer.watch(heldRun);
    return heldRun;
  }

  /**
   * The name under which this client holds leases. It is random, and created at its first use. While the module loads,
   * Cloudflare Workers have no random values, and processes that start from one memory snapshot would get the same.
   */
  get holder() {
    this.#holder ??= `js-${crypto.randomUUID()}`;
    return this.#holder;
  }

  /** The runs whose keeper this client is, including those that it is still releasing. */
  get kept() {
    return [...processHeldRuns].filter((heldRun) => heldRun.keeper === this);
  }

  /** The kept runs that this process has neither ended nor given up. */
  get all() {
    return this.kept.filter((heldRun) => !heldRun.over);
  }

  /**
   * Returns the renewer for the runs that the caller will acquire. Usually all runs share one. In a Cloudflare Worker,
   * timers end with their incoming request, so each call creates a new renewer, and first drops the orphans.
   */
  upkeep() {
    if (this.#sharedRenewer) return this.#sharedRenewer;
    for (const heldRun of this.kept) dropIfOrphan(heldRun);
    /** @type {LeaseRenewer} */
    const renewer = new LeaseRenewer(this.#nodes, {
      holder: this.holder,
      heldRuns: () => this.all.filter((heldRun) => this.#renewers.get(heldRun) === renewer),
      drop: dropHeldRun,
    });
    if (!isBoundToRequests()) this.#sharedRenewer = renewer;
    return renewer;
  }

  /**
   * Reports whether a run is an orphan. The sign is that the timer of its renewer is overdue.
   * @param {HeldRun} heldRun
   */
  isOrphan(heldRun) {
    return this.#renewers.get(heldRun)?.hasEnded(heldRun) ?? false;
  }

  /**
   * Reports whether this client still needs a lease, which may have expired.
   * @param {import("./claims.js").Lease} lease
   */
  worksUnder({ runId, epoch }) {
    return this.all.some(
      (heldRun) => heldRun.runId === runId && heldRun.epoch === epoch && needsLease(heldRun) && !this.isOrphan(heldRun),
    );
  }

  /**
   * Stops watching a run that this client no longer holds.
   * @param {HeldRun} heldRun
   */
  dropped(heldRun) {
    this.#renewers.get(heldRun)?.forget(heldRun);
  }
}
