// Reads the events that an agent returns instead of using steps (its *source*) into a queue for the log.
//
// A source has no step records. Say host A has appended "Take a", and dies. `onTakeover` says what host B's agent does:
//
//   "replay"     it emits "Take a coat." That is compared with the log, and only " coat." is appended
//   "continue"   it emits only new events, which are fitted to those in the log
//
// Without the option, it replays, unless source-replay-check.js finds a tool call in the log.
import { hasCode } from "../errors.js";
import { asOneRun, iterate } from "../event-sources/source-iteration.js";
import { afterEarlierHosts } from "../event-sources/takeover-continuation.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { tooManyCutOffsError } from "../lease/held-run-errors.js";
import { SourceUsage } from "../usage/source-usage.js";
/** @import { HeldRun, Nodes, Tenant } from "../types.js" */
/** @import { AsyncQueue } from "./async-queue.js" */

/**
 * @typedef {Object} SourceOptions
 * @property {Tenant} tenant
 * @property {Record<string, unknown>} [input] for RUN_STARTED
 * @property {"replay" | "continue"} [onTakeover]
 * @property {number} [maxCutOffs] on a serverless host: the most takeovers before a run with "replay" fails
 */

export class SourceReader {
  #nodes;
  #heldRun;
  #options;
  #usage = new SourceUsage();
  /** @type {AsyncIterator<any> | Iterator<any> | undefined} */
  #iterator;
  /** @type {any} */
  #firstEvent;
  /** @type {any} */
  lastEvent;
  /**
   * Set if reading the source has thrown.
   * @type {{ error: unknown } | undefined}
   */
  failure;

  /**
   * @param {Nodes} nodes
   * @param {HeldRun} heldRun
   * @param {SourceOptions} options
   */
  constructor(nodes, heldRun, { tenant, input, onTakeover, maxCutOffs = Infinity }) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    this.#options = { tenant, input, onTakeover: onTakeover ?? "replay", maxCutOffs };
  }

  get hasEvents() {
    return this.lastEvent !== undefined;
  }

  /**
   * Puts all events into a queue as JSON, and then ends the queue. It does not reject.
   * @param {AsyncQueue<string>} queue
   * @param {Promise<unknown>} source
   */
  async readInto(queue, source) {
    try {
      this.#iterator = iterate(await source);
      this.#checkCutOffs();
      for await (const event of this.#eventsOfRun(this.#iterator)) {
        this.#track(event);
        // `put` waits while the queue is full, and gives false once it is closed.
        if (!(await queue.put(serializeEvent(this.#comparable(event))))) break;
      }
    } catch (error) {
      this.failure = { error };
      if (!this.hasEvents && !hasCode(error, "tool_not_durable")) this.#protectEarlierReply();
    }
    queue.end();
  }

  /**
   * Returns the serialized usage records of a source that has not come to its end.
   * @param {boolean} [isCancelled]
   */
  usageAfterCut(isCancelled) {
    return this.#usage.recordsAfterCut(isCancelled).map(serializeEvent);
  }

  /** Returns the serialized RUN_STARTED of a source whose start the log may lack, as a list with at most one event. */
  missingStart() {
    const { runId, threadId, tail } = this.#heldRun;
    if (tail > 0 || !this.#iterator) return [];
    return [serializeEvent(this.#firstEvent ?? { type: "RUN_STARTED", input: this.#options.input, threadId, runId })];
  }

  closeSource() {
    Promise.resolve(this.#iterator?.return?.()).catch(() => {});
  }

  get #replays() {
    return this.#options.onTakeover === "replay";
  }

  /** Whether the log has more than RUN_STARTED. */
  get #logHasReply() {
    return this.#heldRun.tail > 1;
  }

  /**
   * A serverless invocation *cuts off* the agent when its time is over, and the next one replays from the start. An
   * agent that needs longer than one invocation would never finish, so this throws after too many takeovers.
   */
  #checkCutOffs() {
    const takeovers = this.#heldRun.leases - 1;
    if (this.#replays && takeovers > this.#options.maxCutOffs) {
      this.closeSource();
      throw tooManyCutOffsError("The agent", takeovers);
    }
  }

  /**
   * Returns the events as this run needs them: with one RUN_STARTED and one terminal event, and fitted to those of
   * earlier hosts.
   * @param {AsyncIterator<any> | Iterator<any>} iterator
   */
  #eventsOfRun(iterator) {
    const heldRun = this.#heldRun;
    const { tenant, input, onTakeover } = this.#options;
    const continues = heldRun.tail > 0 && onTakeover === "continue";
    const events = asOneRun(iterator, heldRun, { tenant, input, begun: continues, usage: this.#usage });
    if (!continues || !this.#logHasReply) return events;
    const runIdWithoutTenant = tenant.received({ runId: heldRun.runId }).runId;
    return afterEarlierHosts(events, this.#nodes, heldRun, runIdWithoutTenant);
  }

  /**
   * Returns an event without what a replay must not compare. `record` may have written RUN_STARTED before it called
   * the agent, and so without the `parentRunId` that the agent puts into its own.
   * @param {any} event
   */
  #comparable(event) {
    const repeatsStart = event.type === "RUN_STARTED" && this.#heldRun.replays && !this.#heldRun.served;
    return repeatsStart ? { ...event, parentRunId: undefined } : event;
  }

  /** @param {any} event */
  #track(event) {
    if (!this.hasEvents && this.#replays) this.#heldRun.replay(); // begins the comparison with the log
    this.#firstEvent ??= event;
    this.lastEvent = event;
  }

  /**
   * This source has thrown before its first event. If an earlier host has begun a reply, the run should stay open for a
   * host that can repeat it. So this begins the comparison with the log: this host's RUN_ERROR then differs from the
   * log, and the run is released instead of failed.
   */
  #protectEarlierReply() {
    if (this.#heldRun.served) return; // a run of `serve` follows the rules of `failWithSourceError` instead
    if (this.#replays && this.#logHasReply) this.#heldRun.replay();
  }
}
