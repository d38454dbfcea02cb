// The queue of appends of a run with steps. Parallel steps write through it, so their events keep one order. It has
// four ways to write, which save as many appends as they can:
// - `stream` and `streamText` write *live events* in the background. Those that queue up share an append, and text
//   deltas are merged. An append with only text is also *paced*: the runs of a client may have only a few of those in
//   flight, so it can wait for its turn. Its *ticket* stands for it in that wait.
// - `defer` lets the start record of a step (`begin`) wait for the next append.
// - `join` is like `stream`, but its caller waits until the event is in the log.
// - `store` writes events atomically in one append, such as the outcome of a step.
import { stepRecord } from "../events.js";
import { checkOneAppend, serializeEvent } from "../lease/append-size-limits.js";
import { isTextDelta, mergeDelta, sendLiveEvents, splitIntoDeltas } from "./live-events.js";
import { DeferredStartRecords, fitTogether } from "./start-records.js";
/** @import { Content, LiveEvent, LiveSource } from "./live-events.js" */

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
  #unsent;
  /**
   * The pacing ticket of `#unsent`. It is set while that has only text, and nobody waits for its append.
   * @type {import("../cluster/append-pacing.js").Ticket | undefined}
   */
  #pacingTicket;
  /** Whether this host has made a start record. */
  hasBegun = false;
  /** The start records from `defer` that wait for the next append. Unlike `#unsent`, they are not in the queue. */
  #deferred;

  /** @param {import("../lease/held-run.js").HeldRun} heldRun */
  constructor(heldRun) {
    this.#heldRun = heldRun;
    this.#deferred = new DeferredStartRecords(heldRun, () => this.#streamDeferred());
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
    this.#deferred.add(event);
  }

  /**
   * Takes the deferred start records, not `#unsent`, for the last append of a host. It returns none while an earlier
   * start record is in flight: if that one were never stored, the log would have only the later ones.
   */
  takeUnsent() {
    return this.#deferred.takeForLastAppend();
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
   * Writes a text delta soon. If possible, it is merged with a delta that still waits.
   * @param {LiveSource} source
   * @param {Content} content
   */
  streamText(source, content) {
    const { type, messageId, delta } = content;
    this.#streamDeferred();
    if (this.#unsent && mergeDelta(this.#unsent, source, content)) return;
    for (const part of splitIntoDeltas(delta)) this.#enqueue({ event: { type, messageId, delta: part }, source });
  }

  #streamDeferred() {
    if (this.#deferred.isEmpty) return;
    for (const live of this.#asLive(this.#deferred.take())) this.#enqueue(live);
  }

  /**
   * Wraps start records as live events. After the log has rejected an event, the later ones with the same `source` are
   * dropped. So each record gets its own source.
   * @param {string[]} begins
   */
  #asLive(begins) {
    const onStored = () => this.#deferred.markStored(1);
    return begins.map((event) => ({ event, source: {}, isBegin: true, onStored }));
  }

  /**
   * Adds a live event to the append that waits, or queues a new append.
   * @param {LiveEvent} live
   */
  #enqueue(live) {
    if (!isTextDelta(live)) this.#stopPacing();
    if (this.#unsent) this.#unsent.push(live);
    else this.#queueLiveAppend(live);
  }

  /**
   * Queues a new append. Later live events join it until it begins.
   * @param {LiveEvent} first
   */
  #queueLiveAppend(first) {
    const unsent = [first];
    const ticket = isTextDelta(first) ? {} : undefined; // the pacer fills it in
    this.#unsent = unsent;
    this.#pacingTicket = ticket;
    void this.#inOrder(async () => {
      const { pace } = this.#heldRun;
      const isStillPaced = ticket && ticket === this.#pacingTicket;
      if (isStillPaced) await pace.enter(ticket);
      if (this.#unsent === unsent) {
        this.#unsent = undefined;
        this.#pacingTicket = undefined;
      }
      try {
        await sendLiveEvents(this.#heldRun, unsent);
      } finally {
        if (ticket) pace.leave(ticket);
      }
    });
  }

  /** Lets no further event join the append that waits, because another append is queued behind it. */
  #sealLiveAppend() {
    this.#stopPacing();
    this.#unsent = undefined;
  }

  /**
   * Ends the pacing of the waiting text, because something else waits for it. It then overtakes the text of other runs.
   */
  #stopPacing() {
    if (this.#pacingTicket) this.#heldRun.pace.leave(this.#pacingTicket);
    this.#pacingTicket = undefined;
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
    // Either the log has refused the event, or the run has stopped.
    if (!stored) throw source.refused ?? this.#heldRun.signal.reason;
  }

  /**
   * Writes events in one append, after everything that came before.
   * @param {() => string[]} events is called when the earlier events are in the log
   */
  store(events) {
    const begins = this.#deferred.take();
    this.#sealLiveAppend();
    return this.#inOrder(async () => {
      try {
        const checkedEvents = checkOneAppend(events());
        // The deferred start records share this append if they fit. Otherwise they go first, in their own append.
        if (begins.length > 0 && !fitTogether([...begins, ...checkedEvents]))
          await sendLiveEvents(this.#heldRun, this.#asLive(begins.splice(0)));
        await this.#heldRun.appendWhole([...begins, ...checkedEvents]);
        this.#deferred.markStored(begins.length);
      } catch (error) {
        // The steps have begun all the same, so send their start records alone.
        if (!this.#heldRun.signal.aborted) await sendLiveEvents(this.#heldRun, this.#asLive(begins));
        throw error;
      }
    });
  }

  /**
   * Like `store`, but without the check of the size. It is for the messages of an inbox: the cluster itself has chosen
   * those events, and so accepts them.
   * @param {() => Promise<string[]>} events
   */
  storeUnchecked(events) {
    this.#streamDeferred();
    this.#sealLiveAppend();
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
}
