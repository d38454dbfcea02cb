// Appends the events of a held run in order and exactly once. It advances the run's `tail`, and stops the run's work if
// it cannot write any more. Appends are numbered: if the response to number 7 gets lost, 7 is sent again, and the node
// recognizes the duplicate.
//
// After a takeover, an agent can emit its events again from the start. In such a *replay*, an `Alignment` compares them
// with the log. If the log has "Take a", and the agent emits "Take a coat.", only " coat." is written.
import { headersOf } from "../cluster/append-batching.js";
import { blockedMs } from "../cluster/proxy-rejection-detection.js";
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { Alignment } from "../event-sources/alignment.js";
import { appendWithChildren } from "./append-with-children.js";
import { splitIntoBatches } from "./append-size-limits.js";
import { isRefusedEvent, cancelledError } from "./held-run-errors.js";
/** @import { HeldRun } from "./held-run.js" */
/** @import { Nodes } from "../types.js" */

/** Each epoch has one writer, so all hosts can use the same producer name. */
const producer = "runlog-js";

export class RunWriter {
  #run;
  #nodes;
  #appends;
  #leaseConfirmedAt;
  /**
   * Settles after the last queued write.
   * @type {Promise<unknown>}
   */
  #lastWrite = Promise.resolve();
  /** The number of writes that wait or are in progress. */
  #pendingWrites = 0;
  /** The number of the next append. */
  #sequence = 0;
  /**
   * Set during a replay of events, while they are compared with the log.
   * @type {Alignment | undefined}
   */
  #alignment;

  /**
   * @param {HeldRun} run
   * @param {Nodes} nodes
   * @param {import("../cluster/append-batching.js").AppendBatcher} appends
   * @param {() => number} leaseConfirmedAt returns the last time at which this host surely had the lease
   */
  constructor(run, nodes, appends, leaseConfirmedAt) {
    this.#run = run;
    this.#nodes = nodes;
    this.#appends = appends;
    this.#leaseConfirmedAt = leaseConfirmedAt;
  }

  get isWriting() {
    return this.#pendingWrites > 0;
  }

  get isReplaying() {
    return this.#alignment !== undefined;
  }

  beginReplay() {
    if (this.#run.tail > 0) this.#alignment = new Alignment((from) => this.#read(from), this.#run);
  }

  /**
   * Writes those events that the log lacks. `exact` says that they end just before the offset `tail`. That is unknown
   * in a replay, because the log can divide their texts differently.
   * @param {string[]} events
   * @returns {Promise<{ tail: number, exact: boolean }>}
   */
  append(events) {
    return this.#inOrder(() => this.#append(events));
  }

  /**
   * Writes all events in one append, or none of them. Unlike `append`, it never compares them with the log.
   * @param {string[]} events
   * @param {string[]} [children] the calls of the deferred children that the append creates
   */
  appendWhole(events, children) {
    return this.#inOrder(() => this.#send(events, children));
  }

  /** Ends a replay, if there is one. It resolves when all events are in the log. */
  flush() {
    return this.#inOrder(async () => {
      this.#alignment?.end();
      await this.#sendInBatches(this.#alignment?.missing() ?? []);
    });
  }

  /**
   * Stores events after the work has stopped. It uses another producer, because the outcome of the last append may be
   * unknown. Each `number` has its own producer, and can be used only once.
   * @param {string[]} events
   * @param {number | string} [number]
   */
  async appendLast(events, number = 0) {
    if (events.length === 0) return;
    const { runId, epoch } = this.#run;
    const headers = headersOf({
      runId,
      runEpoch: epoch,
      producerId: number === 0 ? `${producer}-release` : `${producer}-release-${number}`,
      producerEpoch: epoch,
      producerSeq: 0,
    });
    await this.#nodes.json(runPath(runId, "/events"), {
      method: "POST",
      headers,
      body: `[${events.join(",")}]`,
      ...this.#run.lastRequest, // the short timeout of the requests that follow the end of the work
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
    const onSettled = () => {
      this.#pendingWrites--;
    };
    this.#lastWrite = done.then(onSettled, onSettled);
    return done;
  }

  /** @param {string[]} events */
  async #append(events) {
    const alignment = this.#alignment;
    if (!alignment) {
      await this.#sendInBatches(events);
      return { tail: this.#run.tail, exact: true };
    }
    const tailBefore = this.#run.tail;
    try {
      for (const event of events) {
        this.#run.signal.throwIfAborted();
        await alignment.take(event); // keeps what the log lacks for `missing()`, and throws if the log differs
      }
    } catch (error) {
      if (error instanceof RunlogError) this.#run.stop(error);
      throw error;
    }
    await this.#sendInBatches(alignment.missing());
    if (alignment.done) this.#alignment = undefined;
    const hasWritten = this.#run.tail > tailBefore;
    return { tail: hasWritten ? this.#run.tail : alignment.comparedUpTo, exact: false };
  }

  /**
   * Returns events of the log from an offset on.
   * @param {number} from
   * @returns {Promise<any[]>}
   */
  async #read(from) {
    // A run of `serve` retries forever, as for an append.
    const init = { signal: this.#run.signal, patienceMs: this.#run.served ? Infinity : undefined, urgent: true };
    const { events } = await this.#nodes.json(
      runPath(this.#run.runId, `/events?from=${from}&minOffset=${from + 1}`),
      init,
    );
    return events.map((/** @type {{ event: any }} */ { event }) => event);
  }

  /**
   * Appends events in batches. If one event is invalid, the events before it are still stored.
   * @param {string[]} events
   */
  async #sendInBatches(events) {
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
   * @param {string[]} [children]
   */
  async #send(batch, children) {
    if (this.#run.over) throw new RunlogError("released", `this process has given up run ${this.#run.runId}`);
    const { runId, epoch, signal } = this.#run;
    const head = { runId, runEpoch: epoch, producerId: producer, producerEpoch: epoch, producerSeq: this.#sequence };
    const sentAt = performance.now();
    const advance = (/** @type {number} */ tail) => {
      this.#sequence++;
      this.#run.tail = tail;
    };
    try {
      const events = `[${batch.join(",")}]`;
      const init = {
        signal,
        ...this.#retryLimits(sentAt),
        // If a proxy rejects the append, a small placeholder event (a fence) can be stored with its number instead.
        onFence: advance,
      };
      const response = await (children
        ? appendWithChildren(this.#nodes, head, events, children, init)
        : this.#appends.send(head, events, init));
      if (response.cancelRequested) this.#run.stop(cancelledError(runId));
      this.#run.confirm(sentAt); // a stored append proves that this host had the lease when it was sent
      advance(response.tail);
    } catch (error) {
      // If only an event's content was rejected, the run can go on.
      if (error instanceof RunlogError && !isRefusedEvent(error)) this.#run.stop(error);
      throw error;
    }
  }

  /**
   * Returns how long an append is retried: for `patienceMs`, and then for `extraMs()`.
   * @param {number} sentAt
   */
  #retryLimits(sentAt) {
    const { served, leaseMs, takeoverMs } = this.#run;
    // A lease does not expire during an outage of the cluster, so a run of `serve` can retry forever. For any other
    // run, the program waits for the result, and so needs a timeout.
    const patienceMs = served ? Infinity : leaseMs + takeoverMs + 10_000;
    // A firewall can block this append while renewals get through. It takes `blockedMs` to detect that, which can be
    // longer than `patienceMs`. Giving up earlier would not help: another host would only repeat the step.
    const extraMs = () => {
      const renewedForMs = Math.max(this.#leaseConfirmedAt() - sentAt, 0);
      return Math.min(renewedForMs, 2 * blockedMs);
    };
    return { patienceMs, extraMs };
  }
}
