// A process may write to a run only while it has the run's lease. This file acquires leases for a client, and hands
// them to a renewer. If somebody else holds the run, it waits. Another client of the same process can pass a run on
// directly. A `HeldRun` is this process's object for a run whose lease it has.
//
// A serverless platform can end the incoming request that works on a run, without any notice. The run is then an
// "orphan": this process still lists it, but nothing works on it.
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause, settlesWithin } from "../platform/timers.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { LeaseRenewer, needsLease } from "./renewal.js";
import { processHeldRuns, findHeldRun, dropHeldRun, dropIfOrphan, keeperOf } from "./held-run-registry.js";
import { heldRunOfClaim, requestLease } from "./held-run-creation.js";
/** @import { HeldRun } from "./held-run.js" */
/** @import { Nodes, RecordOptions } from "../types.js" */
/** @import { Host } from "./held-run-creation.js" */

/**
 * @typedef {RecordOptions & { retries?: boolean }} Wanted the run to acquire. `retries`: the caller can continue a
 *   failed run
 *
 * @typedef {"idle" | "claimed" | "written"} Use what the process does with a run: nothing ("idle"), hold it as a lock
 *   ("claimed", which is unrelated to the claims of `serve`), or write to it ("written")
 */

/**
 * The time that an acquisition may take in addition to its `waitMs`. After that, the serverless platform has probably
 * ended its request, and other acquisitions of the run stop waiting for it.
 */
const maxAcquireMs = 90_000;
/** The time between two checks of a run that somebody else holds. */
const pollMs = 100;

/** Reports whether a run that this process holds is available for another use. The owner of a lock may also write. */
const isAvailableFor = (/** @type {HeldRun} */ heldRun, /** @type {Use} */ use) =>
  heldRun.use === "idle" || (heldRun.use === "claimed" && use === "written");

/** Acquires and renews the leases of one client. */
export class Leases {
  #nodes;
  #defaults;
  #holder;
  /**
   * The acquisitions in progress, by run. A later one for the same run waits for `over`, but not past `until`.
   * @type {Map<string, { over: Promise<unknown>, until: number }>}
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
   * The name under which this client holds leases. It is created at its first use, and not while the module loads.
   * Cloudflare Workers have no random values then. And a platform that starts processes from a memory snapshot would
   * give all of them the same name.
   */
  get holder() {
    this.#holder ??= `js-${crypto.randomUUID()}`;
    return this.#holder;
  }

  /** The runs that this client holds. Unlike `kept`, it lacks those that the process has ended or given up (`over`). */
  get all() {
    return this.kept.filter((heldRun) => !heldRun.over);
  }

  /** The runs of `all`, and those that this client is still releasing. A run's `keeper` is the `Leases` renewing it. */
  get kept() {
    return [...processHeldRuns].filter((heldRun) => heldRun.keeper === this);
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
   * Reports whether a run is an orphan.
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
   * Starts to hold a run that a claim has assigned. If another host had the run meanwhile, this process may still work
   * on it with an older epoch. That work is stopped.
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
    return this.#adoptLease(heldRunOfClaim(this.#hostWith(renewer), run, slot), "written", renewer);
  }

  /**
   * Stops watching a run that this client no longer holds.
   * @param {HeldRun} heldRun
   */
  dropped(heldRun) {
    this.#renewers.get(heldRun)?.forget(heldRun);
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
    // Without an id, the cluster creates a new run, so nobody else can hold it.
    if (runId === undefined) return this.#adoptLease(await requestLease(this.#hostWith(renewer), wanted), use, renewer);
    for (;;) {
      const earlier = this.#acquiring.get(runId);
      if (!earlier || Date.now() >= earlier.until) break;
      await settlesWithin(earlier.over, earlier.until - Date.now());
    }

    // No other acquisition of this run is in progress, so begin this one, and let later ones wait for it. A serverless
    // platform can end it silently, so there they wait only for a limited time.
    const acquisition = this.#acquireById({ ...wanted, runId }, use, renewer);
    const until = isBoundToRequests() ? Date.now() + (wanted.waitMs ?? 0) + maxAcquireMs : Infinity;
    const over = acquisition.catch(() => {}).then(() => this.#acquiring.delete(runId));
    this.#acquiring.set(runId, { over, until });
    return acquisition;
  }

  /**
   * Acquires a run by its id. If somebody holds it, this retries for up to `waitMs`.
   * @param {Wanted & { runId: string }} wanted
   * @param {Use} use
   * @param {LeaseRenewer} renewer
   */
  async #acquireById(wanted, use, renewer) {
    const until = Date.now() + (wanted.waitMs ?? 0);
    for (;;) {
      const heldHere = findHeldRun(wanted.runId, this.holder);
      if (heldHere && isAvailableFor(heldHere, use)) return this.#adoptLease(heldHere, use, renewer);
      try {
        // This process is busy with the run. Handle that like the cluster's `lease_held`, in the `catch` below.
        if (heldHere) throw heldHereError(heldHere);
        return this.#adoptLease(await requestLease(this.#hostWith(renewer), wanted), use, renewer);
      } catch (error) {
        if (!hasCode(error, "lease_held")) throw error;
        // The holder can be another client of this process.
        const heldByOtherClient = findHeldRun(wanted.runId, error.problem?.holder);
        if (heldByOtherClient && isAvailableFor(heldByOtherClient, use))
          return this.#adoptLease(heldByOtherClient, use, renewer);
        const left = until - Date.now();
        if (left <= 0) throw error;
        await this.#waitUntilFree(wanted.runId, left, heldByOtherClient, use, wanted.signal);
      }
    }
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
   * Waits until a run may be free, but at most `ms`.
   * @param {string} runId
   * @param {number} ms
   * @param {HeldRun | undefined} heldHere the run, if this process holds it
   * @param {Use} use
   * @param {AbortSignal | undefined} signal
   */
  async #waitUntilFree(runId, ms, heldHere, use, signal) {
    const end = Date.now() + ms;
    while (Date.now() < end) {
      await pause(Math.min(pollMs, end - Date.now()), signal);
      signal?.throwIfAborted();
      // If this process holds the run, check it in memory. Otherwise poll the cluster.
      if (heldHere) {
        if (dropIfOrphan(heldHere) || heldHere.over || isAvailableFor(heldHere, use)) return;
      } else {
        const run = await this.#nodes.json(runPath(runId), { signal });
        if (run.ended || run.lease?.state !== "held") return;
      }
    }
  }

  /**
   * Makes this client the one that renews a run's lease. Another client of this process may have done so until now.
   * @param {HeldRun} heldRun
   * @param {Use} use
   * @param {LeaseRenewer} renewer
   */
  #adoptLease(heldRun, use, renewer) {
    heldRun.use = use;
    // `shared` says that several clients have used the run. tanstack/run-store.js then lets any of them end it.
    heldRun.shared ||= heldRun.keeper !== undefined && heldRun.keeper !== this;
    // If the keeper or the renewer changes, the old renewer must stop watching the run.
    if (heldRun.keeper !== this || this.#renewers.get(heldRun) !== renewer) keeperOf(heldRun)?.dropped?.(heldRun);
    heldRun.keeper = this;
    processHeldRuns.add(heldRun);
    this.#renewers.set(heldRun, renewer);
    renewer.watch(heldRun);
    return heldRun;
  }
}

/** @param {HeldRun} heldRun */
const heldHereError = ({ runId, holder }) =>
  new RunlogError("lease_held", `this process already records run ${runId}`, {
    problem: { code: "lease_held", status: 409, holder },
  });
