// A held run is a run whose lease this process has. It is the host's handle on the run: its signal tells the agent when
// to stop, and all writes and the release go through it. Other copies of this package use these objects, so their
// properties keep their names.
//
// A *claim* is a host's request for ready runs. A *drain* is the graceful stop of a host. A *deferred* child is a run
// that starts only when this run has ended.
//
// JavaScript cannot stop the function of a step, so it can still run after a cancel or a timeout. Work that waits for
// the end of the run would then overlap with it. `awaitFunctions` and `awaitFunctionsBefore` delay the end for that.
import { readRun, runPath } from "../cluster/api-paths.js";
import { RunlogError, fallback, hasCode } from "../errors.js";
import { pause, settlesWithin, unlessAborted } from "../platform/timers.js";
import { sharedController } from "../platform/abort-signals.js";
import { Clock } from "./clock.js";
import { isRetryable, isRefusedEvent } from "./held-run-errors.js";
import { RunWriter } from "./run-writer.js";
/** @import { Init, Nodes, RunInfo } from "../types.js" */

/**
 * @typedef {Object} Claim what a host knows about a run that a claim has assigned to it
 * @property {import("./concurrency-slots.js").Slot} seat the run's concurrency slot
 * @property {boolean} limited whether the run has a `limit`
 * @property {string} [callerRunId]
 * @property {boolean} blank whether the run has no step records, and continues no steps of other runs
 * @property {Clock} clock
 * @property {number} [stayMs] how long the host may keep the run while it only waits for children
 * @property {string} [instance] the name under which this host gives the run back
 * @typedef {Object} Test the settings of a host that only checks the agent's code against the run
 * @property {number} earlierMs the most time that an earlier host has needed to call a step
 * @property {boolean} [onlyReads] the host stops before its first new work
 * @typedef {{ until?: number, message?: boolean, calls?: string[] }} Wake what a released run waits for: a time, a
 *   message or children. The first of these makes it ready
 */

/** The time between two polls of a cancelled run that waits for the functions of its steps. */
const cancelPollMs = 500;
/** How long the end of a run waits for the functions of its steps. A cancel has the same default. */
const endWithinMs = 10_000;
/** The timeout of the requests that follow the end of the work, such as the release. */
const lastRequestMs = 5000;

/** A run whose lease this process has. */
export class HeldRun {
  #nodes;
  #writer;
  #stop = sharedController();
  /** Aborts the requests that follow the end of the work. */
  #abandon = sharedController();
  /** Aborts when the host stops waiting for the functions of steps: it releases the run, or they have returned. */
  #mayEnd = new AbortController();
  /** Makes renewal.js keep the lease after the work has stopped, because functions of steps still run. */
  awaitsFunctions = false;
  /** When the newest request was sent whose response has confirmed the lease. */
  #confirmedAt;
  /**
   * The append of the events of `onRelease`, which happens only once.
   * @type {Promise<unknown> | undefined}
   */
  #releaseAppend;
  /**
   * What the run waits for after its release.
   * @type {Wake | undefined}
   */
  wake;
  /**
   * What this process does with the run:
   *   - "idle": nothing.
   *   - "claimed": the lease serves as a lock, as for TanStack AI, and the lock's owner may begin to write. Despite the
   *     word, this has nothing to do with a claim.
   *   - "written": it writes events.
   * @type {"idle" | "claimed" | "written"}
   */
  use = "idle";
  /**
   * The `Leases` of the client that renews the lease.
   * @type {unknown}
   */
  keeper;
  /** Whether several clients of this process have used the run. leases.js sets it. */
  shared = false;
  /** Whether this process has given the run up, or ended it. Its lease is then no longer renewed. */
  over = false;
  /** Whether the end of a serverless invocation has stopped the work. The drain in js/index.js sets it. */
  isCutOff = false;
  /**
   * Returns the events to store before the run is released.
   * @type {(() => string[]) | undefined}
   */
  onRelease;
  /**
   * Is called when the client begins to drain.
   * @type {(() => void) | undefined}
   */
  onDrain;
  /**
   * The waits of the run's steps.
   * @type {import("../steps/wait-scheduler.js").Waits | undefined}
   */
  waits;
  /**
   * Set if the agent gets a summarized conversation. It says where that conversation ends.
   * @type {{ summarized: true, runId?: string, at?: number } | undefined}
   */
  view;
  /**
   * Set if this host only checks the agent's code against the run.
   * @type {Test | undefined}
   */
  test;
  /**
   * Lets a crash test end this host.
   * @type {import("../testing/crash-points.js").Probe | undefined}
   */
  probe;

  /**
   * @param {Nodes} nodes
   * @param {import("../cluster/append-batching.js").AppendBatcher} appends
   * @param {{ runId: string, threadId: string, holder: string, epoch: number, tail: number, leaseMs: number,
   *   takeoverMs: number, askedAt: number, claim?: Claim }
   *   & Pick<RunInfo, "retryOf" | "firstRunId" | "createdBy" | "scheduledAt" | "agent" | "metadata">} run
   * `askedAt`: when the request for the lease was sent, as `performance.now` gives it
   */
  constructor(nodes, appends, run) {
    this.#nodes = nodes;
    this.#writer = new RunWriter(this, nodes, appends, () => this.#confirmedAt);
    /** The queue in which the text appends of all runs wait for their turn. See append-pacing.js. */
    this.pace = appends.pace;
    this.#confirmedAt = run.askedAt;
    this.runId = run.runId;
    this.retryOf = run.retryOf;
    /** Of a retry: the first failed run. */
    this.firstRunId = run.firstRunId;
    this.createdBy = run.createdBy;
    this.scheduledAt = run.scheduledAt;
    this.agent = run.agent;
    this.metadata = run.metadata;
    this.threadId = run.threadId;
    this.holder = run.holder;
    this.epoch = run.epoch;
    /** How many leases the run has had, with this one. Each lease adds 1 to the epoch. See `epochsPerCycle`. */
    this.leases = run.epoch % epochsPerCycle;
    /** The number of events in the log. */
    this.tail = run.tail;
    this.leaseMs = run.leaseMs;
    this.takeoverMs = run.takeoverMs;
    /**
     * Whether a claim has assigned the run. The cluster then counts its takeovers, and assigns it to a host again after
     * a release.
     */
    this.served = run.claim !== undefined;
    this.claim = run.claim;
    this.clock = run.claim?.clock ?? new Clock();
    /** Whether the run has events of an earlier host. */
    this.takenOver = run.tail > 0;
  }

  /** The signal aborts when the work on this run must stop. Its reason is a RunlogError. */
  get signal() {
    return this.#stop.signal;
  }

  /** The options of the requests that follow the end of the work. */
  get lastRequest() {
    return { signal: this.#abandon.signal, patienceMs: lastRequestMs, attemptMs: lastRequestMs, urgent: true };
  }

  /** Aborts the requests that follow the end of the work, because the time of a drain is over. */
  abandon() {
    this.#abandon.abort(new RunlogError("unreachable", "the cluster has not responded within the time of the drain"));
  }

  /** Whether an append is in progress. */
  get writes() {
    return this.#writer.isWriting;
  }

  /** Whether a response has confirmed the lease so recently that no other host can be expected to have the run. */
  get isConfirmed() {
    return performance.now() - this.#confirmedAt < this.leaseMs / 3;
  }

  /** @param {number} sentAt the time of a request whose response has confirmed the lease */
  confirm(sentAt) {
    this.#confirmedAt = Math.max(this.#confirmedAt, sentAt);
  }

  /** Whether the next events are compared with those of an earlier host. */
  get replays() {
    return this.#writer.isReplaying;
  }

  /**
   * Stops the work on the run.
   * @param {RunlogError} why
   */
  stop(why) {
    this.#stop.abort(why);
    // A host that releases the run no longer waits for the functions of its steps. See `awaitFunctions`.
    if (hasCode(why, "released")) this.#mayEnd.abort(why);
  }

  /**
   * After a cancel, waits for the functions of steps, and keeps the lease meanwhile. It does so only if the run's end
   * would let other work begin (`cancelWaits`), such as a deferred child or the next run under a concurrency limit.
   *
   * The wait also ends if this host releases the run, or the cluster ends it because the time of the cancel is over. A
   * host that cannot reach the cluster keeps waiting.
   * @param {Promise<unknown>} returned settles when the functions have returned
   */
  async awaitFunctions(returned) {
    const { signal } = this.#mayEnd;
    const end = () => this.#mayEnd.abort();
    const endWouldStartWork = () =>
      readRun(this.#nodes, this.runId, { signal, patienceMs: Infinity, urgent: true }).then(
        (run) => run.cancelWaits,
        () => false,
      );
    returned.then(end, end);
    this.awaitsFunctions = true;
    await this.#appendReleaseEvents(); // the cluster may end the run before this host does
    while (!signal.aborted && (await endWouldStartWork())) await pause(cancelPollMs, signal);
  }

  /**
   * Before the run ends with a status, waits for the functions of steps that still run, as after a timeout. It does so
   * only if that end would start a deferred child, and at most for `endWithinMs`.
   * @param {string} status of that end
   * @param {Promise<unknown>} returned settles when the functions have returned
   */
  async awaitFunctionsBefore(status, returned) {
    const stopReading = new AbortController();
    const init = { signal: stopReading.signal, patienceMs: Infinity, urgent: true };
    // `endWaits` lists the statuses for which a deferred child would start. So `waited` resolves at once if no child
    // waits for this status, and otherwise with `returned`.
    const waited = readRun(this.#nodes, this.runId, init).then((run) => run.endWaits?.includes(status) && returned);
    // If the work has stopped already, the run's signal would end the wait at once. Then only `#mayEnd` ends it early,
    // and `awaitsFunctions` keeps the lease renewed.
    this.awaitsFunctions = this.signal.aborted;
    const signal = this.awaitsFunctions ? this.#mayEnd.signal : this.signal;
    await settlesWithin(unlessAborted(Promise.race([returned, waited]), signal), endWithinMs);
    stopReading.abort();
  }

  /** Starts a replay: the next events repeat the run from its first event on, and are compared with the log. */
  replay() {
    this.#writer.beginReplay();
  }

  /**
   * Resolves when the events are in the log, or are known to be there from an earlier host. `exact` is false if
   * their offsets are not known because of a replay.
   * @param {string[]} events
   * @returns {Promise<{ tail: number, exact: boolean }>}
   */
  append(events) {
    return this.#writer.append(events);
  }

  /**
   * Writes all events in one append, or none of them.
   * @param {string[]} events
   */
  appendWhole(events) {
    return this.#writer.appendWhole(events);
  }

  /** Ends a replay, if there is one. It resolves when all events are in the log. */
  flush() {
    return this.#writer.flush();
  }

  /**
   * Releases the lease. With a takeover window of 0, the cluster ends the run at once.
   * @param {number} [takeoverMs]
   * @returns {Promise<void>}
   */
  async release(takeoverMs = this.takeoverMs) {
    this.over = true;
    const init = { headers: { "Run-Epoch": String(this.epoch) }, ...this.lastRequest };
    // The run waits for a time, a message or children. The cluster stores that, and makes the run ready when it comes.
    if (this.wake) {
      // If this request fails, the lease expires, and the cluster counts a takeover. So it is retried for longer.
      const patienceMs = Math.max(this.leaseMs, lastRequestMs);
      await this.#nodes.json(runPath(this.runId, "/wait"), { ...init, method: "POST", json: this.wake, patienceMs });
      return;
    }
    await this.#appendReleaseEvents();
    await this.#nodes.json(runPath(this.runId, `/lease?takeoverMs=${takeoverMs}`), { ...init, method: "DELETE" });
  }

  /** Appends the events of `onRelease`, once. It ignores a failure, because the release matters more. */
  #appendReleaseEvents() {
    this.#releaseAppend ??= this.appendLast(this.onRelease?.() ?? []).catch(() => {});
    return this.#releaseAppend;
  }

  /**
   * Releases the run for the other hosts, because this one cannot continue it. It reports false if the cluster is too
   * old for that.
   * @param {string} message of the run's error, if no host can continue it
   */
  async giveBack(message) {
    // Set `over` in advance, which stops the renewals. Otherwise one could find the lease lost, and abort this request.
    // If the cluster is too old, the host keeps the run, so `over` becomes false again.
    this.over = true;
    this.over = await this.request("/give-back", { json: { instance: this.claim?.instance, message } }).then(
      () => true,
      fallback(false, "upgrade_pending"),
    );
    return this.over;
  }

  /**
   * Sends a request that only the holder of the run may send. A failure stops the work, unless the caller can handle
   * it.
   * @param {string} subpath the path below the run
   * @param {Init & { json?: unknown }} [init]
   */
  async request(subpath, { signal = this.signal, ...init } = {}) {
    try {
      const headers = { "Run-Epoch": String(this.epoch) };
      return await this.#nodes.json(runPath(this.runId, subpath), {
        method: "POST",
        headers,
        signal,
        patienceMs: Infinity,
        repeat: isRetryable,
        ...init,
      });
    } catch (error) {
      // A node of an older version does not have the route, and responds with `not_found`.
      if (hasCode(error, "not_found", "upgrade_pending"))
        throw new RunlogError(
          "upgrade_pending",
          "inbox and call need a cluster with level 8. Upgrade all nodes of runlog",
        );
      // The caller can handle `not_ready` and a rejected event. Any other error of the cluster stops the run's work.
      if (error instanceof RunlogError && error.code !== "not_ready" && !isRefusedEvent(error)) this.stop(error);
      throw error;
    }
  }

  /**
   * Stores events after the work has stopped. It can be called only once.
   * @param {string[]} events
   */
  appendLast(events) {
    return this.#writer.appendLast(events);
  }
}

/**
 * A cluster can forget a run, and its id can then be used again. The epochs of such a new run must be higher than the
 * old ones, so they begin at a multiple of this number.
 */
export const epochsPerCycle = 1e9;
