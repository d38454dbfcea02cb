// Acquires the leases of runs for a client, and keeps track of all runs that this process holds.
import { runPath } from "../cluster/nodes.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause, settlesWithin } from "../platform/timers.js";
import { isBoundToRequests } from "../platform/edge-runtime.js";
import { Clock } from "./clock.js";
import { HeldRun } from "./held-run.js";
import { LeaseRenewer, needsLease } from "./renewal.js";
/** @import { Nodes, RecordOptions } from "../types.js" */

const processWide = /** @type {any} */ (globalThis);

/**
 * All runs that this process holds. A process may contain several clients, and a bundler can even create several copies
 * of this package. They must know of each other, or one of them waits forever for a run that another one holds.
 * @type {Set<HeldRun>}
 */
const processHeldRuns = (processWide[Symbol.for("@runlog/client/1/held")] ??= new Set());

/**
 * @typedef {RecordOptions & { retries?: boolean }} Wanted the run to acquire. `retries`: the caller can continue a
 *   failed run
 * @typedef {"idle" | "claimed" | "written"} Use what the process does with a run: nothing, hold it as a lock, or write
 *   to it
 */

/** An acquisition takes no longer than this and its `waitMs`, unless the platform has ended its request. */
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
   * The acquisitions in progress, by run. Those of the same run wait for each other.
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
   * The name under which this process holds leases. It is created at its first use. Cloudflare Workers have no random
   * values while a module loads, and all copies of a snapshot would get the same name.
   */
  get holder() {
    this.#holder ??= `js-${crypto.randomUUID()}`;
    return this.#holder;
  }

  /** The runs that this client holds. */
  get all() {
    // `over` says that this process has ended the run, or has given it up.
    return this.kept.filter((heldRun) => !heldRun.over);
  }

  /** The runs that this client holds, or is still releasing. */
  get kept() {
    return [...processHeldRuns].filter((heldRun) => heldRun.keeper === this);
  }

  /** Returns the renewer for the runs that the caller will acquire. In a Cloudflare Worker, each call creates one. */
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
   * Reports whether a run is an orphan: a serverless platform has ended the incoming request that worked on it.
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
    const { runId, threadId, epoch, tail, askedAt, retryOf, firstRunId, createdBy, scheduledAt } = run;
    const { holder } = this;
    const { leaseMs } = this.#defaults;
    const older = findHeldRun(runId, holder);
    if (older) {
      older.stop(new RunlogError("fenced", `this process has got run ${runId} again, after its lease had expired`));
      dropHeldRun(older);
    }

    // `blank`: neither this run nor a run that it continues has step records, so the host need not read any.
    const takeoverMs = Math.max(run.takeoverMs, this.#defaults.takeoverMs);
    const blank = !retryOf && run.records?.length === 0 && run.earlier?.length === 0;
    const claim = {
      seat: slot,
      blank,
      limited: Boolean(run.limit),
      callerRunId: run.callerRunId,
      clock: run.clock,
      instance: run.instance,
      stayMs: run.stayMs,
    };
    const facts = {
      runId,
      threadId,
      holder,
      epoch,
      tail,
      leaseMs,
      takeoverMs,
      askedAt,
      retryOf,
      firstRunId,
      createdBy,
      scheduledAt,
      claim,
    };
    return this.#adoptLease(new HeldRun(this.#nodes, renewer.appends, facts), "written", renewer);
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
    if (runId === undefined) return this.#adoptLease(await this.#create(wanted, renewer), use, renewer);
    for (;;) {
      const other = this.#acquiring.get(runId);
      if (!other || Date.now() >= other.until) break;
      await settlesWithin(other.over, other.until - Date.now());
    }

    // No other acquisition of this run is in progress, so begin this one, and let later ones wait for it. A serverless
    // platform can end it silently, so there they wait only for a limited time.
    const acquisition = this.#acquire({ ...wanted, runId }, use, renewer);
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
  async #acquire(wanted, use, renewer) {
    const until = Date.now() + (wanted.waitMs ?? 0);
    for (;;) {
      const here = findHeldRun(wanted.runId, this.holder);
      if (here && isAvailableFor(here, use)) return this.#adoptLease(here, use, renewer);
      try {
        // This process is busy with the run. Handle that like the cluster's `lease_held`, in the `catch` below.
        if (here) throw heldHereError(here);
        return this.#adoptLease(await this.#create(wanted, renewer), use, renewer);
      } catch (error) {
        if (!hasCode(error, "lease_held")) throw error;
        // The holder can be another client of this process.
        const other = findHeldRun(wanted.runId, error.problem?.holder);
        if (other && isAvailableFor(other, use)) return this.#adoptLease(other, use, renewer);
        const left = until - Date.now();
        if (left <= 0) throw error;
        await this.#wait(wanted.runId, left, other, use, wanted.signal);
      }
    }
  }

  /**
   * Requests the lease from the cluster, which creates the run if it does not exist.
   * @param {Wanted} wanted
   * @param {LeaseRenewer} renewer
   * @returns {Promise<HeldRun>}
   */
  async #create(wanted, renewer) {
    const { runId, threadId, onBusy, parentRunId, metadata, retries, signal } = wanted;
    const { holder } = this;
    const leaseMs = wanted.leaseMs ?? this.#defaults.leaseMs;
    const takeoverMs = wanted.takeoverMs ?? this.#defaults.takeoverMs;
    const askedAt = performance.now();
    try {
      const run = await this.#nodes.json("/v1/runs", {
        method: "POST",
        signal,
        urgent: true,
        headers: { "Idempotency-Key": crypto.randomUUID() },
        json: { runId, threadId, holder, leaseMs, takeoverMs, onBusy, parentRunId, metadata, retries, started: false },
      });
      // A retry has a `firstRunId`. Its creator is the creator of that first run.
      const { createdBy } = run.firstRunId
        ? await this.#nodes.json(runPath(run.firstRunId), { signal, urgent: true })
        : run;
      const heldRun = new HeldRun(this.#nodes, renewer.appends, {
        ...run,
        createdBy,
        holder,
        leaseMs,
        takeoverMs,
        askedAt,
      });
      // Without a claim, step records do not relate their times to the log. So the clock of each such host includes all
      // the time by which tests have advanced the cluster's.
      if (run.skippedMs !== undefined) {
        heldRun.clock = new Clock({ skippedMs: 0 });
        heldRun.clock.skipTo(run.skippedMs);
      }
      return heldRun;
    } catch (error) {
      // The caller has named no thread, and the run exists in one. Request the lease again with that thread, because a
      // run that is taken over keeps its thread.
      if (threadId !== undefined || !hasCode(error, "run_exists")) throw error;
      return this.#create({ ...wanted, threadId: error.problem?.run.threadId }, renewer);
    }
  }

  /**
   * Waits until a run may be free, but at most `ms`.
   * @param {string} runId
   * @param {number} ms
   * @param {HeldRun | undefined} here the run, if this process holds it
   * @param {Use} use
   * @param {AbortSignal | undefined} signal
   */
  async #wait(runId, ms, here, use, signal) {
    const end = Date.now() + ms;
    while (Date.now() < end) {
      await pause(Math.min(pollMs, end - Date.now()), signal);
      signal?.throwIfAborted();
      // If this process holds the run, check it in memory. Otherwise poll the cluster.
      if (here) {
        if (dropIfOrphan(here) || here.over || isAvailableFor(here, use)) return;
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
    // `keeper` is the `Leases` that has renewed the run so far. If the keeper or the renewer changes, the old renewer
    // must stop watching the run.
    heldRun.shared ||= heldRun.keeper !== undefined && heldRun.keeper !== this;
    if (heldRun.keeper !== this || this.#renewers.get(heldRun) !== renewer) keeperOf(heldRun)?.dropped?.(heldRun);
    heldRun.keeper = this;
    processHeldRuns.add(heldRun);
    this.#renewers.set(heldRun, renewer);
    renewer.watch(heldRun);
    return heldRun;
  }
}

/**
 * Forgets a run that is over.
 * @param {HeldRun} heldRun
 */
export function dropHeldRun(heldRun) {
  heldRun.over = true;
  processHeldRuns.delete(heldRun);
  keeperOf(heldRun)?.dropped?.(heldRun);
}

/**
 * Forgets a run on which nothing works any more, so that this process can take it over. It reports whether it did.
 * @param {HeldRun} heldRun
 */
function dropIfOrphan(heldRun) {
  if (!keeperOf(heldRun)?.isOrphan?.(heldRun)) return false;
  heldRun.over = true;
  return processHeldRuns.delete(heldRun); // its timers and requests are gone
}

/**
 * Returns the leases of the client that renews a run. They can be from an older copy of this package, and lack methods.
 * @param {HeldRun} heldRun
 */
const keeperOf = (heldRun) => /** @type {Partial<Leases> | undefined} */ (heldRun.keeper);

/**
 * Returns the run with this id that this process holds.
 * @param {string} runId
 * @param {string} [holder]
 */
export function findHeldRun(runId, holder) {
  for (const heldRun of processHeldRuns) {
    if (
      heldRun.runId === runId &&
      !heldRun.over &&
      (holder === undefined || heldRun.holder === holder) &&
      !dropIfOrphan(heldRun)
    )
      return heldRun;
  }
  return undefined;
}

/** @param {HeldRun} heldRun */
const heldHereError = ({ runId, holder }) =>
  new RunlogError("lease_held", `this process already records run ${runId}`, {
    problem: { code: "lease_held", status: 409, holder },
  });
