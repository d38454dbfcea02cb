// Instead of using steps, an agent can return a *source* of AG-UI events, such as an async iterable. This file appends
// these events to the run. One loop reads the source into a queue, and another one appends what is queued.
//
// A source has no step records. After a takeover, the agent either repeats all its events, which are then compared with
// the log (`onTakeover: "replay"`), or sends only the new ones (`"continue"`). `heldRun.replay()` starts that
// comparison: from then on, `append` writes only the events that the log lacks.
//
// `heldRun.served` is true for a run of `serve`. If this host releases such a run, the cluster assigns it to a host
// again. `heldRun.tail` is the number of events in the log, so above 1 the log has more than RUN_STARTED.
import { hasCode } from "../errors.js";
import { asOneRun, iterate } from "../event-sources/source-iteration.js";
import { afterEarlierHosts } from "../event-sources/takeover-continuation.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { isRefusedEvent, tooManyCutOffsError } from "../lease/held-run-errors.js";
import { onAbort } from "../platform/abort-signals.js";
import { errorEvent } from "../records/terminal-event.js";
import { warnOnce } from "../warnings.js";
import { Queue } from "./async-queue.js";
import { failRun, statusOf } from "./run-ending.js";
import { leaveRun } from "./stopped-run-cleanup.js";
/** @import { HeldRun, Nodes, Outcome, Tenant } from "../types.js" */

/**
 * @typedef {Object} SourceOptions
 * @property {Tenant} tenant
 * @property {Record<string, unknown>} [input] for RUN_STARTED
 * @property {"replay" | "continue"} [onTakeover]
 * @property {number} [maxCutOffs] on a serverless host: the most takeovers before a run with "replay" fails
 */

/** How many events of a source may wait while an append is in progress. */
const maxQueuedEvents = 1000;

/**
 * Appends the events of a source to a run, and returns the outcome of the run.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Promise<unknown>} source
 * @param {SourceOptions} options
 * @returns {Promise<Outcome>}
 */
export async function recordSource(nodes, heldRun, source, options) {
  const reader = new SourceReader(nodes, heldRun, options);
  /** @type {Queue<string>} */
  const queue = new Queue(maxQueuedEvents);
  const stopListening = onAbort(heldRun.signal, (reason) => queue.fail(reason));
  // This is not awaited, because an agent that does not listen to the signal may never end.
  const reading = reader.readInto(queue, source);

  try {
    for (;;) {
      const events = await queue.take();
      if (events.length === 0) break;
      await heldRun.append(events);
    }
    await heldRun.flush();
    if (reader.failure) return await failWithSourceError(heldRun, reader.failure.error, reader.hasEvents);
    return { status: statusOf(reader.lastEvent), tail: heldRun.tail };
  } catch (error) {
    queue.fail(error);
    reader.closeSource();
    if (!heldRun.signal.aborted && isRefusedEvent(error))
      return failRun(heldRun, error).catch((appendError) => leaveRun(nodes, heldRun, appendError, reading));
    return leaveRun(nodes, heldRun, error, reading);
  } finally {
    stopListening();
  }
}

/**
 * Fails a run whose source has thrown. If a run of `serve` could not begin because of the cluster, this throws instead,
 * so that another host tries.
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @param {boolean} hasEvents whether the source has sent any
 */
function failWithSourceError(heldRun, error, hasEvents) {
  if (!heldRun.served || hasEvents) return failRun(heldRun, error);
  if (hasCode(error, "unreachable", "unavailable", "overloaded")) throw error;
  // The agent has thrown before its first event. As for an agent with steps, `errorEvent` hides the exception's text
  // from readers.
  return failRun(heldRun, error, errorEvent(error));
}

/** Reads one source. */
class SourceReader {
  #nodes;
  #heldRun;
  #options;
  /** @type {AsyncIterator<any> | Iterator<any> | undefined} */
  #iterator;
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
  constructor(nodes, heldRun, { tenant, input, onTakeover = "replay", maxCutOffs = Infinity }) {
    this.#nodes = nodes;
    this.#heldRun = heldRun;
    this.#options = { tenant, input, onTakeover, maxCutOffs };
  }

  get hasEvents() {
    return this.lastEvent !== undefined;
  }

  /**
   * Puts all events into a queue as JSON, and then ends the queue. It does not reject.
   * @param {Queue<string>} queue
   * @param {Promise<unknown>} source
   */
  async readInto(queue, source) {
    try {
      this.#iterator = iterate(await source);
      this.#checkCutOffs();
      for await (const event of this.#eventsOfRun(this.#iterator)) {
        this.#track(event);
        if (!(await queue.put(serializeEvent(event)))) break;
      }
    } catch (error) {
      this.failure = { error };
      // The source has thrown before its first event, but an earlier host has begun a reply. The run should stay open
      // for a host that can repeat that reply. So start a replay: this host's RUN_ERROR then differs from the log, is
      // not appended, and `recordSource` releases the run. For a run of `serve`, `failWithSourceError` decides instead.
      const heldRun = this.#heldRun;
      if (!this.hasEvents && this.#replays && !heldRun.served && heldRun.tail > 1) heldRun.replay();
    }
    queue.end();
  }

  closeSource() {
    Promise.resolve(this.#iterator?.return?.()).catch(() => {});
  }

  get #replays() {
    return this.#options.onTakeover === "replay";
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
    const continues = heldRun.takenOver && onTakeover === "continue";
    const events = asOneRun(iterator, heldRun, { tenant, input, begun: continues });
    const followsEarlierEvents = continues && heldRun.tail > 1;
    if (!followsEarlierEvents) return events;
    const runIdWithoutTenant = tenant.received({ runId: heldRun.runId }).runId;
    return afterEarlierHosts(events, this.#nodes, heldRun, runIdWithoutTenant);
  }

  /** @param {any} event */
  #track(event) {
    // The comparison with the log begins at the source's first event.
    if (!this.hasEvents && this.#replays) this.#heldRun.replay();
    this.lastEvent = event;
    if (event.type === "TOOL_CALL_RESULT" && this.#replays && this.#heldRun.served) {
      warnOnce(
        "an agent that returns events has run a tool. After a crash, the next host runs all its tools again. Use steps, or `invoke` of an adapter.",
      );
    }
  }
}
