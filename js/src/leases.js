import { Appends } from "./appends.js";
import { Cancels } from "./cancels.js";
import { Clock } from "./clock.js";
import { RunlogError, hasCode } from "./error.js";
import { Hold, cancelled } from "./hold.js";
import { runPath } from "./nodes.js";
import { pause } from "./pause.js";
import { Skips } from "./skips.js";

/**
 * All runs that this process has. A process may contain several clients, and even several copies of this package, as
 * bundlers make them. They must know of each other, or one of them waits forever for a run that another one has.
 * @type {Set<Hold>}
 */
const held = (/** @type {any} */ (globalThis)[Symbol.for("@runlog/client/1/held")] ??= new Set());

/**
 * @typedef {import("../index.js").RecordOptions & { retries?: boolean }} Wanted `retries`: the caller can continue a failed run
 * @typedef {"idle" | "claimed" | "written"} Use
 */

/** May a run that this process has be used for something else as well? */
const free = (/** @type {Hold} */ hold, /** @type {Use} */ use) => hold.use === "idle" || (hold.use === "claimed" && use === "written");

/** Leases acquires and renews the leases of one client. */
export class Leases {
  #nodes;
  #appends;
  #cancels;
  #skips;
  #defaults;
  /** @type {Map<string, Promise<unknown>>} */
  #acquiring = new Map();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #due = 0; // when the timer fires

  /**
   * @param {import("./nodes.js").Nodes} nodes
   * @param {{ holder: string, leaseMs: number, takeoverMs: number }} defaults
   */
  constructor(nodes, defaults) {
    this.#nodes = nodes;
    this.#appends = new Appends(nodes);
    this.#cancels = new Cancels(nodes, defaults.holder);
    this.#skips = new Skips(nodes);
    this.#defaults = defaults;
  }

  /** The runs that this client has. */
  get all() {
    return [...held].filter((hold) => hold.keeper === this && !hold.over);
  }

  /** Whether this client has a run, or still releases one. */
  get busy() {
    return [...held].some((hold) => hold.keeper === this);
  }

  /**
   * adopt keeps a run that a claim has given. If this process was paused, it may still work on the run with an older epoch.
   * @param {import("./claims.js").Claimed} run
   * @param {import("./seats.js").Seat} seat
   */
  adopt({ runId, threadId, epoch, tail, askedAt, retryOf, firstRunId, createdBy, scheduledAt, ...run }, seat) {
    const { holder, leaseMs } = this.#defaults;
    const older = holdOf(runId, holder);
    older?.stop(new RunlogError("fenced", `this process has got run ${runId} again, after its lease had expired`));
    if (older) drop(older);
    const takeoverMs = Math.max(run.takeoverMs, this.#defaults.takeoverMs);
    const blank = !retryOf && run.records?.length === 0 && run.earlier?.length === 0;
    const claim = { seat, blank, limited: Boolean(run.limit), callerRunId: run.callerRunId, clock: run.clock, instance: run.instance };
    const facts = { runId, threadId, holder, epoch, tail, leaseMs, takeoverMs, askedAt, retryOf, firstRunId, createdBy, scheduledAt, claim };
    return this.#keep(new Hold(this.#nodes, this.#appends, facts), "written");
  }

  /**
   * dropped says that a run of this client is over.
   * @param {Hold} hold
   */
  dropped(hold) {
    this.#cancels.forget(hold);
    this.#skips.forget(hold);
  }

  /**
   * acquire creates a run, or takes over a run whose host is gone.
   * @param {Wanted} wanted
   * @param {Use} [use]
   * @returns {Promise<Hold>}
   */
  async acquire(wanted, use = "written") {
    const { runId } = wanted;
    if (runId === undefined) return this.#keep(await this.#create(wanted), use); // the cluster chooses the id
    while (this.#acquiring.has(runId)) await this.#acquiring.get(runId);
    const hold = this.#acquire({ ...wanted, runId }, use);
    this.#acquiring.set(runId, hold.catch(() => {}).then(() => this.#acquiring.delete(runId)));
    return hold;
  }

  /**
   * @param {Wanted & { runId: string }} wanted
   * @param {Use} use
   */
  async #acquire(wanted, use) {
    const until = Date.now() + (wanted.waitMs ?? 0);
    for (;;) {
      const here = holdOf(wanted.runId, this.#defaults.holder);
      if (here && free(here, use)) return this.#keep(here, use);
      try {
        if (here) throw heldHere(here);
        return this.#keep(await this.#create(wanted), use);
      } catch (error) {
        if (!hasCode(error, "lease_held")) throw error;
        const other = holdOf(wanted.runId, error.problem?.holder);
        if (other && free(other, use)) return this.#keep(other, use);
        const left = until - Date.now();
        if (left <= 0) throw error;
        await this.#wait(wanted.runId, left, other, use, wanted.signal);
      }
    }
  }

  /**
   * @param {Wanted} wanted
   * @returns {Promise<Hold>}
   */
  async #create(wanted) {
    const { runId, threadId, onBusy, parentRunId, metadata, retries, signal } = wanted;
    const { holder } = this.#defaults;
    const leaseMs = wanted.leaseMs ?? this.#defaults.leaseMs;
    const takeoverMs = wanted.takeoverMs ?? this.#defaults.takeoverMs;
    const askedAt = performance.now();
    try {
      const run = await this.#nodes.json("/v1/runs", {
        method: "POST", signal, headers: { "Idempotency-Key": crypto.randomUUID() },
        json: { runId, threadId, holder, leaseMs, takeoverMs, onBusy, parentRunId, metadata, retries, started: false },
      });
      const { createdBy } = run.firstRunId ? await this.#nodes.json(runPath(run.firstRunId), { signal }) : run;
      const hold = new Hold(this.#nodes, this.#appends, { ...run, createdBy, holder, leaseMs, takeoverMs, askedAt });
      // Without a claim, records do not relate their times to the log. So the clock of each such host includes all skips.
      if (run.skippedMs !== undefined) (hold.clock = new Clock({ skippedMs: 0 })).skipTo(run.skippedMs);
      return hold;
    } catch (error) {
      // A run that is taken over keeps its thread.
      if (threadId !== undefined || !hasCode(error, "run_exists")) throw error;
      return this.#create({ ...wanted, threadId: error.problem?.run.threadId });
    }
  }

  /**
   * wait returns when the run may be free.
   * @param {string} runId
   * @param {number} ms
   * @param {Hold | undefined} here the run, if this process has it
   * @param {Use} use
   * @param {AbortSignal | undefined} signal
   */
  async #wait(runId, ms, here, use, signal) {
    for (const end = Date.now() + ms; Date.now() < end; ) {
      await pause(Math.min(100, end - Date.now()), signal);
      signal?.throwIfAborted();
      if (here) {
        if (here.over || free(here, use)) return;
      } else {
        const run = await this.#nodes.json(runPath(runId), { signal });
        if (run.ended || run.lease?.state !== "held") return;
      }
    }
  }

  /**
   * @param {Hold} hold
   * @param {Use} use
   */
  #keep(hold, use) {
    hold.use = use;
    hold.shared ||= hold.keeper !== undefined && hold.keeper !== this;
    if (hold.keeper !== this) keeperOf(hold)?.dropped?.(hold);
    hold.keeper = this;
    held.add(hold);
    if (use === "written") this.#cancels.watch(hold);
    if (hold.clock?.canSkip) this.#skips.watch(hold); // the hold can be from an older copy of this package
    if (!this.#timer || this.#due > Date.now() + hold.leaseMs / 4) this.#plan();
    return hold;
  }

  /** plan makes sure that the next renewal comes after a quarter of the shortest lease. */
  #plan() {
    const ms = Math.min(...this.all.map((hold) => hold.leaseMs)) / 4;
    const due = Date.now() + ms;
    if (ms === Infinity || (this.#timer && this.#due <= due)) return;
    clearTimeout(this.#timer);
    this.#due = due;
    this.#timer = setTimeout(async () => {
      await this.#renew(ms);
      this.#timer = undefined;
      this.#plan();
    }, ms);
    /** @type {any} */ (this.#timer).unref?.(); // a process with nothing else to do may exit
  }

  /**
   * renew renews all runs with one request. It never concludes from the time that a lease is lost: a run belongs to this
   * process until another one takes it.
   * @param {number} ms
   */
  async #renew(ms) {
    const holds = this.all.filter((hold) => !hold.signal.aborted);
    if (holds.length === 0) return;
    const sentAt = performance.now();
    try {
      const { runs } = await this.#nodes.json("/v1/leases", {
        method: "PUT", patienceMs: 4 * ms, attemptMs: Math.max(500, ms),
        json: { holder: this.#defaults.holder, runs: holds.map(({ runId, epoch }) => ({ runId, epoch })) },
      });
      for (const [i, run] of runs.entries()) {
        if (run.ok) holds[i].confirm?.(sentAt); // the hold can be from an older copy of this package
        if (run.cancelRequested) holds[i].stop(cancelled(run.runId));
        if (run.code === "run_ended" && holds[i].writes) continue; // the append may have ended the run. Its answer tells
        if (!run.ok) holds[i].stop(new RunlogError(run.code, `this process no longer has run ${run.runId}: ${run.code}`));
        if (holds[i].signal.aborted && holds[i].use === "idle") drop(holds[i]);
      }
    } catch {} // the next renewal follows
  }
}

/**
 * drop forgets a run that is over.
 * @param {Hold} hold
 */
export function drop(hold) {
  hold.over = true;
  held.delete(hold);
  keeperOf(hold)?.dropped?.(hold);
}

/** The keeper can be from an older copy of this package. @param {Hold} hold */
const keeperOf = (hold) => /** @type {Partial<Leases> | undefined} */ (hold.keeper);

/**
 * holdOf returns the run with this id that this process has.
 * @param {string} runId
 * @param {string} [holder]
 */
export function holdOf(runId, holder) {
  for (const hold of held) {
    if (hold.runId === runId && !hold.over && (holder === undefined || hold.holder === holder)) return hold;
  }
  return undefined;
}

/** @param {Hold} hold */
const heldHere = ({ runId, holder }) => new RunlogError("lease_held", `this process already records run ${runId}`, {
  problem: { code: "lease_held", status: 409, holder },
});
