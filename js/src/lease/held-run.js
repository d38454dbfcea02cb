// A held run is a run whose lease this process has. All writes of a host go through it, and its signal tells the agent
// when to stop. Other copies of this package use these objects, so their properties keep their names.
import { headersOf } from "../cluster/append-batching.js";
import { blockedMs, isTransient, readRun, runPath } from "../cluster/nodes.js";
import { CallInDoubt } from "../cluster/rejections.js";
import { RunlogError, fallback, hasCode } from "../errors.js";
import { pause, settlesWithin, unlessAborted } from "../platform/timers.js";
import { sharedController } from "../platform/abort-signals.js";
import { Alignment } from "../event-sources/alignment.js";
import { Clock } from "./clock.js";
import { splitIntoBatches } from "./append-size-limits.js";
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
 * @typedef {Object} Test the settings of a replay that only checks the agent's code
 * @property {number} earlierMs the most time that an earlier host has needed to call a step
 * @property {boolean} [onlyReads] the host stops before its first new work
 * @typedef {{ until?: number, message?: boolean, calls?: string[] }} Wake what a released run waits for: a time, a
 *   message or children. The first of these makes it ready
 */

/** Each epoch has one writer, so all hosts can use the same producer name. */
const producer = "runlog-js";
/** The time between two polls of a cancelled run that waits for the functions of its steps. */
const cancelPollMs = 500;
/** How long the end of a run waits for the functions of its steps. A cancel has the same default. */
const endWithinMs = 10_000;
/** The timeout of the requests that follow the end of the work, such as the release. */
const lastRequestMs = 5000;

/** A run whose lease this process has. It appends events in order and exactly once, even if responses get lost. */
export class HeldRun {
  #nodes;
  #appends;
  #stop = sharedController();
  /** Aborts the requests that follow the end of the work. */
  #abandon = sharedController();
  /** Aborts when nothing is left to wait for after a cancel. */
  #mayEnd = new AbortController();
  /** Whether the run still needs its lease after its work has stopped, because functions of steps still run. */
  awaitsFunctions = false;
  /**
   * Settles after the last queued write. The writes of a run follow one another.
   * @type {Promise<unknown>}
   */
  #lastWrite = Promise.resolve();
  /** The number of writes that wait or are in progress. */
  #pendingWrites = 0;
  /** The producer number of the next append. */
  #sequence = 0;
  /** When the newest request was sent whose response has confirmed the lease. */
  #confirmedAt;
  /**
   * Set during a replay of events, while they are compared with the log.
   * @type {Alignment | undefined}
   */
  #alignment;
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
   * What this process does with the run. `claimed`: a lock protects it, and whoever has the lock may write.
   * @type {"idle" | "claimed" | "written"}
   */
  use = "idle";
  /**
   * The `Leases` of the client that renews the lease.
   * @type {unknown}
   */
  keeper;
  /** Whether several clients of this process use the run. */
  shared = false;
  /** Whether this process has given the run up, or ended it. */
  over = false;
  /** Whether the end of a serverless invocation has stopped the work. */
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
    this.#appends = appends;
    /** The queue in which the text appends of all runs wait for their turn. See append-queue.js. */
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
    /** How many leases the run has had, with this one. */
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
    return this.#pendingWrites > 0;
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
    return this.#alignment !== undefined;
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
   * Keeps the lease of a cancelled run while the functions of its steps still run, if the run's end would let other
   * work begin. The cluster ends the run when the time of the cancel is over. A host that releases the run stops
   * waiting. A host that cannot reach the cluster keeps waiting.
   * @param {Promise<unknown>} returned settles when the functions have returned
   */
  async awaitFunctions(returned) {
    const { signal } = this.#mayEnd;
    const end = () => this.#mayEnd.abort();
    // `cancelWaits` is the cluster's statement that the end of this run would let other work begin.
    const waits = () =>
      readRun(this.#nodes, this.runId, { signal, patienceMs: Infinity, urgent: true }).then(
        (run) => run.cancelWaits,
        () => false,
      );
    returned.then(end, end);
    this.awaitsFunctions = true;
    await this.#appendReleaseEvents(); // the cluster may end the run before this host does
    while (!signal.aborted && (await waits())) await pause(cancelPollMs, signal);
  }

  /**
   * Delays the end of the run if it would start a deferred child, because the function of a timed-out step can still
   * run.
   * @param {string} status of that end
   * @param {Promise<unknown>} returned settles when the functions have returned
   */
  async awaitFunctionsBefore(status, returned) {
    const over = new AbortController();
    // `endWaits` lists the statuses for which a deferred child would start. So this resolves at once if no child waits
    // for this status, and otherwise with `returned`.
    const waited = readRun(this.#nodes, this.runId, { signal: over.signal, patienceMs: Infinity, urgent: true }).then(
      (run) => run.endWaits?.includes(status) && returned,
    );
    // If the work has stopped already, the run's signal would end the wait at once. Then only `#mayEnd` ends it early,
    // and `awaitsFunctions` keeps the lease renewed.
    this.awaitsFunctions = this.signal.aborted;
    const signal = this.awaitsFunctions ? this.#mayEnd.signal : this.signal;
    await settlesWithin(unlessAborted(Promise.race([returned, waited]), signal), endWithinMs);
    over.abort();
  }

  /** Starts a replay: the next events repeat the run from its first event on, and are compared with the log. */
  replay() {
    if (this.tail > 0) this.#alignment = new Alignment((from) => this.#read(from), this);
  }

  /**
   * Resolves when the events are in the log, or are known to be there from an earlier host. `exact` is false if
   * their offsets are not known because of a replay.
   * @param {string[]} events
   * @returns {Promise<{ tail: number, exact: boolean }>}
   */
  append(events) {
    return this.#inOrder(() => this.#append(events));
  }

  /**
   * Writes all events in one append, or none of them.
   * @param {string[]} events
   */
  appendWhole(events) {
    return this.#inOrder(() => this.#send(events));
  }

  /** Ends a replay, if there is one. It resolves when all events are in the log. */
  flush() {
    return this.#inOrder(async () => {
      this.#alignment?.end();
      await this.#write(this.#alignment?.missing() ?? []);
    });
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
    this.over = true; // a renewal would find the lease lost, and end the request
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
   * Stores events after the work has stopped. It uses another producer, because the outcome of the last append may be
   * unknown. That producer has only one number, so this can be called only once.
   * @param {string[]} events
   */
  async appendLast(events) {
    if (events.length === 0) return;
    const { runId, epoch } = this;
    const headers = headersOf({
      runId,
      runEpoch: epoch,
      producerId: `${producer}-release`,
      producerEpoch: epoch,
      producerSeq: 0,
    });
    await this.#nodes.json(runPath(runId, "/events"), {
      method: "POST",
      headers,
      body: `[${events.join(",")}]`,
      ...this.lastRequest,
    });
  }

  /**
   * Runs a write after all earlier ones have settled.
   * @template T
   * @param {() => Promise<T>} work
   * @returns {Promise<T>}
   */
  #inOrder(work) {
    this.#pendingWrites++;
    const done = this.#lastWrite.then(work);
    const over = () => {
      this.#pendingWrites--;
    };
    this.#lastWrite = done.then(over, over);
    return done;
  }

  /** @param {string[]} events */
  async #append(events) {
    const alignment = this.#alignment;
    if (!alignment) {
      await this.#write(events);
      return { tail: this.tail, exact: true };
    }
    // During a replay, the alignment compares each event with the log. Only what the log lacks (`missing`) is written.
    const before = this.tail;
    try {
      for (const event of events) {
        this.signal.throwIfAborted();
        await alignment.take(event);
      }
    } catch (error) {
      if (error instanceof RunlogError) this.stop(error);
      throw error;
    }
    await this.#write(alignment.missing());
    if (alignment.done) this.#alignment = undefined;
    // If nothing was written, report how far the replay has come in the log.
    return { tail: this.tail > before ? this.tail : alignment.covered, exact: false };
  }

  /**
   * Returns events of the log from an offset on.
   * @param {number} from
   * @returns {Promise<any[]>}
   */
  async #read(from) {
    const init = { signal: this.signal, patienceMs: this.served ? Infinity : undefined, urgent: true };
    const { events } = await this.#nodes.json(runPath(this.runId, `/events?from=${from}&minOffset=${from + 1}`), init);
    return events.map((/** @type {{ event: any }} */ { event }) => event);
  }

  /**
   * Appends events in batches. If one event is invalid, the events before it are still stored.
   * @param {string[]} events
   */
  async #write(events) {
    for (const batch of splitIntoBatches(events)) {
      try {
        await this.#send(batch);
      } catch (error) {
        // `index` is the position of the invalid event in the batch.
        const index = hasCode(error, "invalid_event") ? error.problem?.index : 0;
        if (index > 0) await this.#send(batch.slice(0, index)); // a batch is rejected as a whole
        throw error;
      }
    }
  }

  /**
   * Sends one append.
   * @param {string[]} batch
   */
  async #send(batch) {
    if (this.over) throw new RunlogError("released", `this process has given up run ${this.runId}`);
    const { runId, epoch, signal } = this;
    const head = { runId, runEpoch: epoch, producerId: producer, producerEpoch: epoch, producerSeq: this.#sequence };
    // An outage does not count for the lease, so only the cluster knows whether the run is over. A claimed run
    // therefore retries forever. A run of `record` has a timeout, because its caller waits.
    const patienceMs = this.served ? Infinity : this.leaseMs + this.takeoverMs + 10_000;
    const sentAt = performance.now();
    // While renewals succeed, the append is retried long enough to tell whether a firewall blocks it. Another host
    // would only repeat the step.
    const extraMs = () => Math.min(Math.max(this.#confirmedAt - sentAt, 0), 2 * blockedMs);
    const advance = (/** @type {number} */ tail) => {
      this.#sequence++;
      this.tail = tail;
    };
    try {
      const response = await this.#appends.send(head, `[${batch.join(",")}]`, {
        signal,
        patienceMs,
        extraMs,
        // If a proxy rejects the append, a small placeholder event (a fence) can be stored with its number instead.
        onFence: advance,
      });
      if (response.cancelRequested) this.stop(cancelledError(runId));
      this.confirm(sentAt);
      advance(response.tail);
    } catch (error) {
      if (error instanceof RunlogError && !isRefusedEvent(error)) this.stop(error);
      throw error;
    }
  }
}

/**
 * Reports whether a host retries a request after this error.
 * @param {RunlogError} failure
 */
export const isRetryable = (failure) => isTransient(failure) && failure.code !== "upgrade_pending";

/**
 * Reports whether an event was rejected because of its content. The run itself can continue.
 * @param {unknown} error
 * @returns {error is RunlogError}
 */
export const isRefusedEvent = (error) =>
  !(error instanceof CallInDoubt) && hasCode(error, "invalid_event", "too_large", "interrupt_not_pending");

/** @param {string} runId */
export const cancelledError = (runId) =>
  new RunlogError("cancelled", `somebody requested the end of run ${runId}, or it has timed out`);

/** @param {unknown} cause the reason of the caller's signal */
export const givenUpError = (cause) => new RunlogError("released", "the caller gave the run up", { cause });

/**
 * Returns the error of a run that several serverless invocations in a row have cut off.
 * @param {string} what
 * @param {number} times
 */
export const tooManyCutOffsError = (what, times) =>
  new RunlogError(
    "too_many_takeovers",
    `${what} was cut off ${times} times in a row. It takes longer than one invocation of the handler.`,
  );

/** A cluster that forgets ids adds a multiple of this to the epochs of new runs. */
export const epochsPerCycle = 1e9;
