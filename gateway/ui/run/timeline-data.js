// The outline of a run is the data behind its timeline. The node computes it once, and this file extends it with live
// events. It has three lists:
//   - `epochs`: when each host began to write. The epoch rises each time a host acquires the run.
//   - `activity`: the bursts, which are groups of events that arrived close together.
//   - `messages`: when each message was written, and whether it was withdrawn (removed from the transcript).
import { takenMessages, waitReason, withdraws } from "./special-events.js";

/** @import { MessageTiming, OutlineResponse, Record, Run } from "../types.d.ts" */

/** A live event joins the last burst if it arrives at most this many ms after the first event of that burst. */
const burstMs = 20;

export class Outline {
  /** @type {Map<string, MessageTiming[]>} by id. An id can begin another message after its message was withdrawn. */
  #byId = new Map();
  /** @type {MessageTiming[]} in the order in which they began */
  messages = [];

  /**
   * @param {OutlineResponse} response
   * @param {number} tail the number of events in it
   */
  constructor(response, tail) {
    this.epochs = response.epochs;
    this.activity = response.activity;
    for (const m of response.messages) this.#begin(m);
    this.tail = tail;
  }

  /**
   * Adds the next event.
   * @param {Record} record
   */
  add(record) {
    if (record.offset !== this.tail) return;
    this.tail++;
    // The clocks of two leaders can differ, and time must not go back.
    const ordered = { ...record, time: Math.max(record.time, this.to) };
    this.#addToActivity(ordered);
    this.#addToEpochs(ordered);
    this.#addToMessages(ordered);
  }

  /** @param {Record} record */
  #addToActivity({ offset, time }) {
    const burst = this.activity.at(-1);
    if (burst && time - burst.startedAt <= burstMs) burst.lastAt = time;
    else this.activity.push({ startedOffset: offset, startedAt: time, lastAt: time });
  }

  /** @param {Record} record */
  #addToEpochs({ offset, epoch, time, event }) {
    if (this.epochs.at(-1)?.epoch !== epoch) this.epochs.push({ epoch, startedOffset: offset, startedAt: time });
    // If the host releases the run to wait, its epoch gets the reason, such as "time" or "message", and the moment.
    const waitsFor = waitReason(event);
    if (waitsFor) Object.assign(this.epochs[this.epochs.length - 1], { waitsFor, waitOffset: offset, waitAt: time });
  }

  /** @param {Record} record */
  #addToMessages({ offset, time, event }) {
    const timing = { startedOffset: offset, startedAt: time, lastOffset: offset, lastAt: time };
    // One event can bring several messages of the user, which the agent has taken from the thread's queue.
    for (const { id, role } of takenMessages(event)) {
      if (!this.#byId.has(id)) this.#begin({ messageId: id, role, ...timing });
    }
    const { messageId } = event;
    if (!messageId) return;
    const message = this.#byId.get(messageId)?.at(-1);
    if (message && !message.withdrawn) {
      Object.assign(message, { lastOffset: offset, lastAt: time, withdrawn: withdraws(event) });
    } else if (/^(TEXT|REASONING)_MESSAGE_(START|CHUNK)$/.test(event.type)) {
      const role = event.type.startsWith("R") ? "reasoning" : (event.role ?? "assistant");
      this.#begin({ messageId, role, ...timing });
    }
  }

  /** @param {MessageTiming} m */
  #begin(m) {
    this.messages.push(m);
    this.#byId.set(m.messageId, [...(this.#byId.get(m.messageId) ?? []), m]);
  }

  /**
   * The message that has an id at a moment.
   * @param {string} id
   * @param {number} offset
   */
  message(id, offset) {
    return this.#byId.get(id)?.findLast((m) => m.startedOffset < offset);
  }

  /**
   * Stores in each epoch the name of the host that held the lease, as far as the run still lists it.
   * @param {Run} run
   */
  name({ epoch, lease, earlierHolders = [] }) {
    for (const held of lease ? [...earlierHolders, { epoch, holder: lease.holder }] : earlierHolders) {
      const entry = this.epochs.find((e) => e.epoch === held.epoch);
      if (entry) entry.holder = held.holder;
    }
  }

  /** The time of the first and of the last event. */
  get from() {
    return this.activity[0]?.startedAt ?? 0;
  }
  get to() {
    return this.activity.at(-1)?.lastAt ?? 0;
  }

  /**
   * What the run waited for after a number of events, if the last one began a wait.
   * @param {number} offset
   */
  waitAt(offset) {
    return this.epochs.findLast((e) => e.waitOffset === offset - 1)?.waitsFor;
  }

  /**
   * What the run waited for in a time without events, if its host had released it for that.
   * @param {{from: number, to: number}} silence
   */
  waitDuring({ from, to }) {
    const middle = (from + to) / 2;
    const epoch = this.epochs.findLast((e) => e.startedAt <= middle);
    return epoch?.waitAt !== undefined && epoch.waitAt <= middle ? epoch.waitsFor : undefined;
  }

  /**
   * How long nothing was written before an epoch began to write.
   * @param {{startedOffset: number, startedAt: number}} epoch
   */
  silenceBefore(epoch) {
    const i = this.activity.findIndex((a) => a.startedOffset === epoch.startedOffset);
    return i > 0 ? epoch.startedAt - this.activity[i - 1].lastAt : 0;
  }

  /**
   * About when the event before an offset was written. Within a burst, events are taken as evenly spread.
   * @param {number} offset
   */
  timeAt(offset) {
    const last = Math.max(0, offset - 1);
    const i = this.activity.findLastIndex((a) => a.startedOffset <= last);
    if (i < 0) return this.from;
    const a = this.activity[i];
    const events = (this.activity[i + 1]?.startedOffset ?? this.tail) - a.startedOffset;
    const fraction = events > 1 ? (last - a.startedOffset) / (events - 1) : 0;
    return a.startedAt + fraction * (a.lastAt - a.startedAt);
  }

  /**
   * The number of events that were written until a time. It is the inverse of `timeAt`, and also an estimate.
   * @param {number} time
   */
  offsetAt(time) {
    const i = this.activity.findLastIndex((a) => a.startedAt <= time);
    if (i < 0) return 0;
    const a = this.activity[i];
    const end = this.activity[i + 1]?.startedOffset ?? this.tail;
    const fraction = a.lastAt > a.startedAt ? Math.min(1, (time - a.startedAt) / (a.lastAt - a.startedAt)) : 1;
    return a.startedOffset + 1 + Math.floor(fraction * (end - a.startedOffset - 1));
  }
}
