// A held run is a run whose lease this process has. It is the host's handle on the run, and has three phases:
//
//   1. Work. The agent's events go through `append`, and each response confirms the lease.
//   2. Stop. Somebody cancels the run, say. `stop` aborts `signal`, and the agent's requests end.
//   3. Last requests. The host can still store a few events, and releases the lease. Then the held run is `over`.
import { readRun, runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause, settlesWithin, unlessAborted } from "../platform/timers.js";
import { sharedController } from "../platform/abort-signals.js";
import { Clock } from "./clock.js";
import { isRefusedEvent } from "./held-run-errors.js";
import { RunWriter } from "./run-writer.js";
/** @import { Init, Nodes, RunInfo } from "../types.js" */

/**
 * @typedef {Object} Claim what a host knows about a run that the cluster has assigned to its `serve`
 * @property {import("./concurrency-slots.js").Slot} slot the run's concurrency slot
 * @property {boolean} limited whether the run has a `limit`
 * @property {string} [callerRunId]
 * @property {boolean} hasNoStepRecords whether the run has no step records, and continues no steps of other runs
 * @property {Clock} clock
 * @property {string} [token] a read with it sees all that was written before the claim. It is gone after a moment
 * @property {number} [stayMs] how long the host may keep the run while it only waits for children
 * @property {string} [instance] the name under which this host gives the run back
 *
 * @typedef {Object} Test the settings of a host that only checks the agent's code against the run
 * @property {number} earlierMs the most time that an earlier host has needed to call a step
 * @property {boolean} [onlyReads] the host stops before its first new work
 *
 * @typedef {{ until?: number, message?: boolean, calls?: string[] }} Wake what a released run waits for: a time, a
 *   message or children. The first of these makes it ready
 */

/**
 * A cluster can forget a run, and its id can then be used again. The epochs of such a new run must be higher than the
 * old ones, so they begin at a multiple of this number.
 */
export const epochsPerCycle = 1e9;
/** The time between two polls of a cancelled run that waits for the functions of its steps. */
const cancelPollMs = 500;
/** How long the end of a run waits for the functions of its steps. A cancel has the same default. */
const endWithinMs = 10_000;
/** The timeout of the last requests. */
const lastRequestMs = 5000;

export class HeldRun {
  #nodes;
  #writer;
  #work = sharedController();
  #lastRequests = sharedController();
  /** Aborts when the host no longer waits for the functions of steps. */
  #functionWait = new AbortController();
  /** When the newest request was sent whose response has confirmed the lease. */
  #confirmedAt;
  /** @type {Promise<unknown> | undefined} */
  #releaseAppend;

  /** Whether this process has given the run up, or ended it. Its lease is then no longer renewed. */
  over = false;
  /** Whether the lease must be renewed although the work has stopped, because functions of steps still run. */
  awaitsFunctions = false;

  // The client that has the lease sets these.

  /**
   * What this process does with the run: nothing ("idle"), hold it as a lock ("claimed"), or write events ("written").
   * @type {"idle" | "claimed" | "written"}
   */
  use = "idle";
  /**
   * The leases of that client.
   * @type {import("./leases.js").Leases | undefined}
   */
  keeper;
  /** Whether several clients of this process have used the run. */
  shared = false;
  /** Whether the end of a serverless invocation has stopped the work. */
  isCutOff = false;

  // The code that executes the agent sets these.

  /**
   * What the run waits for after its release.
   * @type {Wake | undefined}
   */
  wake;
  /**
   * Returns the events to store before the run is released.
   * @type {(() => string[]) | undefined}
   */
  onRelease;
  /**
   * Returns further appends for that moment. The log accepts or rejects each of them by itself.
   * @type {(() => string[][]) | undefined}
   */
  separateAppendsOnRelease;
  /**
   * Is called when the client begins to drain.
   * @type {(() => void) | undefined}
   */
  onDrain;
  /**
   * The waits of the run's steps.
   * @type {import("../steps/wait-scheduler.js").WaitScheduler | undefined}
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
   * @type {import("../testing/crash-points.js").CrashPointProbe | undefined}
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
    /** The queue in which the text appends of all runs wait for their turn. */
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
    /** How many leases the run has had, with this one. Each lease adds 1 to the epoch. */
    this.leases = run.epoch % epochsPerCycle;
    /** The number of events in the log. */
    this.tail = run.tail;
    this.leaseMs = run.leaseMs;
    this.takeoverMs = run.takeoverMs;
    /**
     * Whether the run comes from `serve`. The cluster then counts its takeovers, and assigns it again after a release.
     */
    this.served = run.claim !== undefined;
    this.claim = run.claim;
    this.clock = run.claim?.clock ?? new Clock();
    /** Whether the run has events of an earlier host. */
    this.takenOver = run.tail > 0;
  }

  // Phase 1: work.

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
   * @param {string[]} [children] the calls of deferred children, as JSON. The events are written only if all exist then
   */
  appendWhole(events, children) {
    return this.#writer.appendWhole(events, children);
  }

  /** Whether an append is in progress. */
  get writes() {
    return this.#writer.isWriting;
  }

  /**
   * Starts a replay of events: the next ones repeat the run from its start, and only those that the log lacks are
   * written.
   */
  replay() {
    this.#writer.beginReplay();
  }

  /** Whether the next events are compared with those of an earlier host. */
  get replays() {
    return this.#writer.isReplaying;
  }

  /** Ends a replay, if there is one. It resolves when all events are in the log. */
  flush() {
    return this.#writer.flush();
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
        ...init,
      });
    } catch (error) {
      // The caller can handle `not_ready` and a rejected event. Any other error of the cluster stops the run's work.
      if (error instanceof RunlogError && error.code !== "not_ready" && !isRefusedEvent(error)) this.stop(error);
      throw error;
    }
  }

  /** Whether a response has confirmed the lease so recently that no other host can be expected to have the run. */
  get isConfirmed() {
    return performance.now() - this.#confirmedAt < this.leaseMs / 3;
  }

  /** @param {number} sentAt the time of a request whose response has confirmed the lease */
  confirm(sentAt) {
    this.#confirmedAt = Math.max(this.#confirmedAt, sentAt);
  }

  /**
   * Releases the run for the other hosts, because this one cannot continue it.
   * @param {string} message of the run's error, if no host can continue it
   */
  async giveBack(message) {
    // Stop the renewals first. One could find the lease lost, and abort this request.
    this.over = true;
    await this.request("/give-back", { json: { instance: this.claim?.instance, message } });
  }

  // Phase 2: stop.

  /** The signal aborts when the work on this run must stop. Its reason is a RunlogError. */
  get signal() {
    return this.#work.signal;
  }

  /**
   * Stops the work on the run.
   * @param {RunlogError} why
   */
  stop(why) {
    this.#work.abort(why);
    if (hasCode(why, "released")) this.#functionWait.abort(why);
  }

  // Phase 3: last requests.

  /** The options of a last request. An `urgent` request does not wait for one of the client's request slots. */
  get lastRequest() {
    return { signal: this.#lastRequests.signal, patienceMs: lastRequestMs, attemptMs: lastRequestMs, urgent: true };
  }

  /** Aborts the last requests, because the time of a drain is over. */
  abandon() {
    this.#lastRequests.abort(
      new RunlogError("unreachable", "the cluster has not responded within the time of the drain"),
    );
  }

  /**
   * Stores events after the work has stopped. It can be called only once with each `number`.
   * @param {string[]} events
   * @param {number | string} [number]
   */
  appendLast(events, number) {
    return this.#writer.appendLast(events, number);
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

  /** Makes the appends before a release, once. It ignores a failure, because the release matters more. */
  #appendReleaseEvents() {
    this.#releaseAppend ??= Promise.allSettled(
      [this.onRelease?.() ?? [], ...(this.separateAppendsOnRelease?.() ?? [])].map((events, number) =>
        this.appendLast(events, number),
      ),
    );
    return this.#releaseAppend;
  }

  // JavaScript cannot stop the function of a step, so it can still run after a cancel or a timeout. The end of the run
  // can start other work, such as a child that was deferred until then, or the next run under a concurrency limit. That
  // work would overlap with the function, so these two methods delay the end.

  /**
   * After a cancel, waits while the run's end would start other work. The wait ends early if this host releases the
   * run, or the cluster ends it because the time of the cancel is over. A host without a connection keeps waiting.
   * @param {Promise<unknown>} returned settles when the functions have returned
   */
  async awaitFunctions(returned) {
    const { signal } = this.#functionWait;
    const endWait = () => this.#functionWait.abort();
    const endWouldStartWork = () =>
      readRun(this.#nodes, this.runId, { signal, patienceMs: Infinity, urgent: true }).then(
        (run) => run.cancelWaits,
        () => false,
      );
    returned.then(endWait, endWait);
    this.awaitsFunctions = true;
    await this.#appendReleaseEvents(); // the cluster may end the run before this host does
    while (!signal.aborted && (await endWouldStartWork())) await pause(cancelPollMs, signal);
  }

  /**
   * Before this host ends the run with a status, waits if that would start a deferred child, at most for `endWithinMs`.
   * @param {string} status
   * @param {Promise<unknown>} returned settles when the functions have returned
   */
  async awaitFunctionsBefore(status, returned) {
    const stopReading = new AbortController();
    const init = { signal: stopReading.signal, patienceMs: Infinity, urgent: true };
    // `endWaits` lists the statuses with which the run's end starts a deferred child.
    const mayEnd = readRun(this.#nodes, this.runId, init).then((run) => {
      const startsChild = run.endWaits?.includes(status);
      return startsChild ? returned : undefined;
    });
    const hasStopped = this.signal.aborted;
    this.awaitsFunctions = hasStopped;
    // A stop ends the wait. If the work has stopped already, only a release does.
    const signal = hasStopped ? this.#functionWait.signal : this.signal;
    await settlesWithin(unlessAborted(Promise.race([returned, mayEnd]), signal), endWithinMs);
    stopReading.abort();
  }
}
