// Writes the usage records of a run with steps (call-meter.js has their forms). Nobody waits for them: they are
// deferred like start records, and so usually share the append with the outcome of their step.
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { CallMeter } from "./call-meter.js";
import { sumsByModel } from "./entries.js";
/** @import { AppendQueue, Usage } from "../types.js" */
/** @import { DeferredRecord } from "../steps/deferred-records.js" */
/** @import { CallState, Report } from "./call-meter.js" */

/** The model calls that this host makes in one run. */
export class RunUsage {
  #appendQueue;
  #epoch;
  #byCall;
  #calls = 0;
  /**
   * The calls that have not ended, by their ids.
   * @type {Map<string, CallMeter>}
   */
  #open = new Map();
  /**
   * The newest record of each call, until it is known to be in the log.
   * @type {Map<string, DeferredRecord & { step: string }>}
   */
  #unconfirmed = new Map();
  /** Whether the host has given its last records to the log. */
  #isClosed = false;

  /**
   * @param {AppendQueue} appendQueue
   * @param {number} epoch
   * @param {Map<unknown, Usage[]>} byCall the newest entries of each call of the run. This host adds its own
   */
  constructor(appendQueue, epoch, byCall) {
    this.#appendQueue = appendQueue;
    this.#epoch = epoch;
    this.#byCall = byCall;
  }

  /**
   * Begins a call. The caller must end it.
   * @param {string} step its full name
   * @param {Report} report
   * @param {string} [id] of a call that several steps take part in
   */
  begin(step, report, id = this.#nextId()) {
    let isInLog = false; // or on its way there
    const meter = new CallMeter(report, (state, isNeedless) => {
      if (this.#isClosed) return;
      if (state.usage) this.#open.delete(id);
      const isFirst = !this.#byCall.has(id);
      if (!isFirst && !this.#dropUnsent(id)) isInLog = true;
      if (isInLog || !isNeedless) this.#write(id, step, state);
    });
    this.#open.set(id, meter);
    return meter;
  }

  /**
   * Counts a call that has ended.
   * @param {string} step
   * @param {Usage} entry
   */
  add(step, entry) {
    if (!this.#isClosed) this.#write(this.#nextId(), step, { usage: [entry] });
  }

  /**
   * Returns the sums for the terminal event.
   * @param {Usage[]} others
   */
  sumsWith(others) {
    return sumsByModel([...[...this.#byCall.values()].flat(), ...others]);
  }

  /** Ends the open calls, because the work on the run ends. Later calls get no record. */
  close() {
    for (const meter of this.#open.values()) meter.cut();
    this.#isClosed = true;
  }

  /** Returns the records for the last append of a stopped host. Call it before the deferred records are taken. */
  takeForLastAppend() {
    this.close();
    return [...this.#unconfirmed].map(([id, { event, step }]) => {
      if (this.#dropUnsent(id)) return event;
      // The outcome of its append is unknown, and a second record would count the call twice. So only mark the sum.
      const usage = this.#byCall.get(id)?.map(({ provider, model }) => ({ provider, model }));
      return serializeEvent(
        stepRecord({ modelCall: this.#nextId(), in: step, usage, partial: usage?.length ? true : undefined }),
      );
    });
  }

  /**
   * Drops the newest record of a call if it still waits for an append, and reports whether it has done so.
   * @param {string} id
   */
  #dropUnsent(id) {
    const record = this.#unconfirmed.get(id);
    return record !== undefined && this.#appendQueue.dropDeferred(record) && this.#unconfirmed.delete(id);
  }

  #nextId() {
    return `${this.#epoch}-${++this.#calls}`;
  }

  /**
   * @param {string} id
   * @param {string} step
   * @param {CallState} state
   */
  #write(id, step, state) {
    this.#byCall.set(id, state.usage ?? state.pending ?? []);
    /** @type {DeferredRecord & { step: string }} */
    const record = {
      step,
      event: serializeEvent(stepRecord({ modelCall: id, in: step, ...state })),
      onStored: () => this.#unconfirmed.get(id) === record && this.#unconfirmed.delete(id),
    };
    this.#appendQueue.deferRecord(record);
    this.#unconfirmed.set(id, record);
  }
}
