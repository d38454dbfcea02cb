// The queue of appends of a run with steps. Parallel steps write through it, so their events keep one order. It has
// four ways to write, which save as many appends as they can:
// - `stream` and `streamText` write *live events* in the background. Those that queue up share an append, and text
//   deltas are merged. An append with only text is also *paced*: it waits for a ticket, in a queue that runs share.
// - `defer` lets the start record of a step (`begin`) wait for the next append.
// - `join` is like `stream`, but its caller waits until the event is in the log.
// - `store` writes events atomically in one append, such as the outcome of a step.
import { stepRecord } from "../events.js";
import { isRefusedEvent } from "../lease/held-run.js";
import { splitIntoBatches, checkOneAppend, serializeEvent } from "../lease/append-size-limits.js";
/** @import { Timer } from "../types.js" */

/**
 * @typedef {Object} LiveSource the source of live events, usually an attempt of a step
 * @property {unknown} [refused] why the log has refused one of them. The later ones are then dropped
 * @typedef {{ type: string, messageId: string, delta: string }} Content a part of a message. It can grow until its
 *   append begins
 * @typedef {{ event: string | Content, source: LiveSource, isBegin?: boolean, onStored?: () => void }} LiveEvent
 */

/** A start record that nobody waits for is sent after this time at the latest. */
const deferMs = 20;
/** Start records only join an append of at most this size. So they never make it too large for a node or a proxy. */
const maxSharedEvents = 500;
const maxSharedChars = 250_000;
/** A longer text becomes several events, so that proxies accept each append. */
const maxDeltaChars = 100_000;

/** Writes the events of all steps of a run in order. Live events that wait together share an append. */
export class Outbox {
  #heldRun;
  /**
   * Resolves when the last append in the queue has ended.
   * @type {Promise<unknown>}
   */
  #queueEnd = Promise.resolve();
  /**
   * The live events of the last append in the queue, until that append begins.
   * @type {LiveEvent[] | undefined}
   */
  #waiting;
  /**
   * The pacing ticket of `#waiting`. It is set while that has only text, and nobody waits for its append.
   * @type {import("../cluster/append-pacing.js").Ticket | undefined}
   */
  #ticket;
  /** Whether this host has made a start record. */
  hasBegun = false;
  /**
   * The start records that go with the next append.
   * @type {string[]}
   */
  #deferred = [];
  /** When the first of them was made. */
  #deferredAt = 0;
  /**
   * Sends the deferred records. Quick steps share one timer, because a timer costs much more than reading the clock.
   * @type {Timer | undefined}
   */
  #timer;
  /** The number of start records that have left `#deferred`, and are not in the log yet. */
  #beginsInFlight = 0;

  /** @param {import("../lease/held-run.js").HeldRun} heldRun */
  constructor(heldRun) {
    this.#heldRun = heldRun;
  }

  /**
   * Returns the start record of a step. The first one that a host makes also names the host.
   * @param {string} name
   * @param {object} fields
   */
  beginEvent(name, fields) {
    const host = this.hasBegun ? undefined : this.#heldRun.holder;
    this.hasBegun = true;
    return serializeEvent(stepRecord({ begin: name, ...fields, host }));
  }

  /**
   * Resolves when the start record of a step is in the log.
   * @param {string} name
   * @param {object} fields
   */
  storeBegin(name, fields) {
    const event = this.beginEvent(name, fields);
    return this.store(() => [event]);
  }

  /**
   * Writes a start record with the next append, or soon.
   * @param {string} event
   */
  defer(event) {
    this.#deferred.push(event);
    if (this.#deferred.length === 1) this.#deferredAt = performance.now();
    if (this.#timer === undefined) this.#timer = setTimeout(this.#streamOverdue, deferMs);
  }

  /** Sends the deferred start records if the oldest has waited for `deferMs`. Otherwise it sets the timer again. */
  #streamOverdue = () => {
    this.#timer = undefined;
    if (this.#deferred.length === 0 || this.#heldRun.signal.aborted) return;
    const leftMs = this.#deferredAt + deferMs - performance.now();
    if (leftMs >= 1) this.#timer = setTimeout(this.#streamOverdue, leftMs);
    else this.#streamDeferred();
  };

  /** Returns the deferred start records, for the last append of a host. It returns none if that could leave a gap. */
  takeUnsent() {
    // An earlier start record that is still in flight may never be stored. The log would then have only later ones.
    const hasNoGap = this.#beginsInFlight === 0;
    const begins = this.#takeDeferred();
    return hasNoGap && fitTogether(begins) ? begins : [];
  }

  /**
   * Writes an event soon.
   * @param {LiveEvent} live
   */
  stream(live) {
    this.#streamDeferred();
    this.#enqueue(live);
  }

  /**
   * Streams a text delta. It is joined to the last delta of its source, if that belongs to the same message and still
   * waits. So it can overtake the text of parallel steps, but no other event.
   * @param {LiveSource} source
   * @param {Content} content
   */
  streamText(source, { type, messageId, delta }) {
    this.#streamDeferred();
    // Search backwards for an event of this source. A string is a serialized event other than text, and ends the
    // search.
    const last = this.#waiting?.findLast((live) => live.source === source || typeof live.event === "string")?.event;
    const canJoin =
      typeof last === "object" &&
      last.messageId === messageId &&
      last.type === type &&
      last.delta.length + delta.length <= maxDeltaChars;
    if (canJoin) {
      last.delta += delta;
      return;
    }
    for (const part of partsOf(delta)) this.#enqueue({ event: { type, messageId, delta: part }, source });
  }

  #streamDeferred() {
    if (this.#deferred.length === 0) return;
    for (const live of this.#asLive(this.#takeDeferred())) this.#enqueue(live);
  }

  #takeDeferred() {
    this.#beginsInFlight += this.#deferred.length;
    return this.#deferred.splice(0);
  }

  /**
   * Wraps start records as live events. Each has its own source, so a rejection drops no other event.
   * @param {string[]} begins
   */
  #asLive(begins) {
    const onStored = () => {
      this.#beginsInFlight--;
    };
    return begins.map((event) => ({ event, source: {}, isBegin: true, onStored }));
  }

  /**
   * Adds a live event to the append that waits, or queues a new append.
   * @param {LiveEvent} live
   */
  #enqueue(live) {
    // A text delta stays an object, so that it can grow. All other events are serialized already.
    const isText = typeof live.event !== "string";
    if (!isText) this.#stopPacing();
    if (this.#waiting) {
      this.#waiting.push(live);
      return;
    }

    // No append waits, so queue a new one. Later live events join `waiting` until that append begins.
    const waiting = [live];
    const ticket = isText ? {} : undefined; // the pacer fills it in
    this.#waiting = waiting;
    this.#ticket = ticket;
    void this.#inOrder(async () => {
      // `pace` is the queue that runs share. `enter` waits for this append's turn, and `leave` frees that turn.
      const { pace } = this.#heldRun;
      // If `#ticket` has changed, `#stopPacing` has ended the pacing before this append got its turn.
      if (ticket && ticket === this.#ticket) await pace.enter(ticket);
      if (this.#waiting === waiting) this.#waiting = this.#ticket = undefined;
      try {
        await this.#send(waiting);
      } finally {
        if (ticket) pace.leave(ticket);
      }
    });
  }

  /**
   * Ends the pacing of the waiting text, because something else waits for it. It then overtakes the text of other runs.
   */
  #stopPacing() {
    if (this.#ticket) this.#heldRun.pace.leave(this.#ticket);
    this.#ticket = undefined;
  }

  /**
   * Writes an event that may share its append with others. It resolves when the event is in the log.
   * @param {string} event
   */
  async join(event) {
    /** @type {LiveSource} */
    const source = {};
    let stored = false;
    this.stream({ event: checkOneAppend([event])[0], source, onStored: () => (stored = true) });
    await this.#queueEnd;
    if (!stored) throw source.refused ?? this.#heldRun.signal.reason;
  }

  /**
   * Writes events in one append, after everything that came before.
   * @param {() => string[]} events is called when the earlier events are in the log
   */
  store(events) {
    const begins = this.#takeDeferred();
    this.#stopPacing();
    this.#waiting = undefined;
    return this.#inOrder(async () => {
      try {
        const checkedEvents = checkOneAppend(events());
        // The deferred start records share this append if they fit. Otherwise they go first, in their own append.
        if (begins.length > 0 && !fitTogether([...begins, ...checkedEvents]))
          await this.#send(this.#asLive(begins.splice(0)));
        await this.#heldRun.appendWhole([...begins, ...checkedEvents]);
        this.#beginsInFlight -= begins.length;
      } catch (error) {
        // The steps have begun all the same, so send their start records alone.
        if (!this.#heldRun.signal.aborted) await this.#send(this.#asLive(begins));
        throw error;
      }
    });
  }

  /**
   * Like `store`, but without the check of the size. It is for events that the cluster has chosen, and so accepts.
   * @param {() => Promise<string[]>} events
   */
  storeUnchecked(events) {
    this.#streamDeferred();
    this.#stopPacing();
    this.#waiting = undefined;
    return this.#inOrder(async () => this.#heldRun.appendWhole(await events()));
  }

  /** Resolves when all that was given so far is written or refused. */
  drained() {
    this.#streamDeferred();
    this.#stopPacing();
    return this.#queueEnd;
  }

  /** @param {() => Promise<void>} work */
  #inOrder(work) {
    const done = this.#queueEnd.then(work);
    this.#queueEnd = done.catch(() => {}); // a refusal reaches its step, and any other error stops the held run
    return done;
  }

  /**
   * Appends live events. If the log refuses one, it drops all further events of that source, and sends the others
   * again.
   * @param {LiveEvent[]} liveEvents
   */
  async #send(liveEvents) {
    let rest = liveEvents.map((live) => ({
      ...live,
      event: typeof live.event === "string" ? live.event : serializeEvent(live.event),
    }));
    for (;;) {
      rest = rest.filter(({ source }) => !source.refused);
      if (rest.length === 0) return;
      const [batch] = splitIntoBatches(rest.map(({ event }) => event));
      try {
        await this.#heldRun.appendWhole(batch);
        for (const { onStored } of rest.splice(0, batch.length)) onStored?.();
      } catch (error) {
        if (!isRefusedEvent(error)) throw error;
        // A proxy does not say which event it rejects. Blame the first that is not a start record, because those are
        // small.
        const index = error.problem?.index ?? rest.slice(0, batch.length).findIndex(({ isBegin }) => !isBegin);
        rest[Math.max(index, 0)].source.refused = error;
      }
    }
  }
}

/**
 * Divides a text into deltas. It keeps surrogate pairs together.
 * @param {string} text
 */
function partsOf(text) {
  const parts = [];
  let start = 0;
  while (start < text.length) {
    let end = start + maxDeltaChars;
    const splitsPair = (text.codePointAt(end - 1) ?? 0) > 0xffff;
    if (splitsPair) end--;
    parts.push(text.slice(start, end));
    start = end;
  }
  return parts;
}

/** @param {string[]} events */
const fitTogether = (events) =>
  events.length <= maxSharedEvents && events.reduce((chars, event) => chars + event.length, 0) <= maxSharedChars;
