// Collects the usage of an agent that returns events. Its model calls show in three ways:
//
//   usage records behind the events of `agentEvents`      they are kept
//   a RUN_FINISHED or RUN_ERROR of TanStack AI            it ends one call, and becomes a usage record
//   any other RUN_FINISHED or RUN_ERROR with `usage`      it can be the sum of several calls, and stays a sum
//
// The records are stored at the end of the run. After a takeover, the agent calls its models again while its events are
// compared with the log, and nothing can be inserted there.
import { stepRecord } from "../events.js";
import { isObject } from "../json.js";
import { randomHex } from "../platform/random-ids.js";
import { errorOf } from "../tanstack/adapter-stream.js";
import { isSummable, sumsByModel } from "./entries.js";
import { TanstackReport, isOfTanstack } from "./tanstack-report.js";
/** @import { Json, Usage } from "../types.js" */

/**
 * The property of an event with a function that removes and returns the new usage records of its source. The records
 * are no events, because a program may send those to a browser or to `step.emit`. A spread keeps a symbol, and JSON
 * drops it. Then the sums of the terminal event count.
 */
export const usageRecordsSymbol = Symbol.for("@runlog/client/1/usageRecords");

/** Returns the id of a call. A source does not know the epoch of its host. */
export const randomCallId = () => randomHex(16);

export class SourceUsage {
  /**
   * The newest record of each call.
   * @type {Map<string, Json>}
   */
  #records = new Map();
  /**
   * The functions that events have had under `usageRecordsSymbol`.
   * @type {Set<() => Json[]>}
   */
  #recordSources = new Set();
  /**
   * The `usage` of each end whose calls have no records.
   * @type {Usage[][]}
   */
  #sums = [];
  /** Whether records have come since the last end. That end's `usage` then only repeats them. */
  #hasNewRecords = false;
  #report = new TanstackReport();
  /** Whether a RUN_STARTED has come since the last end. */
  #hasStarted = false;
  /** Whether the last event is the result of a tool. */
  #endsWithResult = false;
  /** Whether the records were handed out. That happens only once, or their calls would count twice. */
  #hasHandedOut = false;

  /**
   * Reads the next event.
   * @param {any} event
   */
  add(event) {
    if (!isObject(event)) return;
    const takeRecords = /** @type {any} */ (event)[usageRecordsSymbol];
    if (takeRecords) {
      this.#recordSources.add(takeRecords);
      this.#keep(takeRecords());
    }
    if (event.type === "RUN_STARTED") {
      this.#addUnended();
      this.#hasStarted = true;
    }
    this.#endsWithResult = event.type === "TOOL_CALL_RESULT";
    this.#report.add(event);
    if (event.type === "RUN_FINISHED" || event.type === "RUN_ERROR") this.#addEnd(event);
  }

  /**
   * Returns the last events of the run: the records, and the terminal event with the sums of all calls.
   * @param {Json} end
   */
  lastEvents(end) {
    this.#keepRemaining();
    // TanStack AI then calls the model again, and yields nothing if that reply breaks off before its first text.
    this.#hasStarted ||= this.#endsWithResult && this.#records.size > 0;
    this.#addUnended();
    const ofRecords = [...this.#records.values()].flatMap((record) => record.usage ?? record.pending ?? []);
    const ofEnds = this.#sums.flat();
    const usage = sumsByModel([...ofRecords, ...ofEnds]);
    if (this.#records.size === 0) {
      if (this.#sums.length === 0) return [end];
      // The node then prices the terminal event, so that must keep a tier or the number of searches.
      return [{ ...end, usage: this.#sums.length > 1 && ofEnds.every(isSummable) ? usage : ofEnds }];
    }
    return [...this.#recordEvents(), { ...end, usage: usage.length > 0 ? usage : undefined }];
  }

  /**
   * Returns the records of a source that was cut off. A call may have been sent that no event has shown yet.
   * @param {boolean} [isCancelled] the log may then lack the start of a reply, by which the node would mark the sum
   */
  recordsAfterCut(isCancelled) {
    this.#keepRemaining();
    const showsCalls = this.#records.size > 0 || this.#sums.length > 0 || this.#report.hasProvider;
    if (!showsCalls && !isCancelled) return [];
    // It is unknown whether the log has the records, so only mark the sum.
    if (this.#hasHandedOut) return [stepRecord({ modelCall: randomCallId(), usage: [{}], partial: true })];
    const isMarked = [...this.#records.values()].some(({ usage, partial }) => !usage || partial);
    if (!isMarked) this.#addRecord({ usage: this.#report.entries(), partial: true });
    return this.#recordEvents();
  }

  /** @param {Json[]} records */
  #keep(records) {
    for (const record of records) this.#records.set(record.modelCall, record);
    this.#hasNewRecords ||= records.length > 0;
  }

  /** Keeps the records that were made after the last event of their source. */
  #keepRemaining() {
    for (const takeRecords of this.#recordSources) this.#keep(takeRecords());
  }

  /** @param {Json} end */
  #addEnd(end) {
    const report = this.#report;
    const hasFailed = end.type === "RUN_ERROR";
    if (isOfTanstack(end)) {
      // `chat` also sends a RUN_FINISHED without a call, for example to ask for an approval.
      const hasBegun = report.hasOutput || report.hasCounts;
      if (hasFailed && !hasBegun && errorOf(end).status) this.#addRecord({ usage: [] });
      else if (hasFailed || hasBegun)
        this.#addRecord({ usage: report.entries(), partial: (hasFailed && !report.hasCounts) || undefined });
    } else if (!this.#hasNewRecords) {
      if (Array.isArray(end.usage)) this.#sums.push(end.usage.filter(isObject));
      else if (hasFailed || report.hasOutput) this.#addUncounted(hasFailed);
    }
    this.#hasNewRecords = false;
    this.#hasStarted = false;
    this.#report = new TanstackReport();
  }

  /** Marks a reply that has begun, and has had no end of its own. */
  #addUnended() {
    if (this.#hasNewRecords || !(this.#hasStarted || this.#report.hasOutput)) return;
    if (this.#report.hasProvider) this.#addRecord({ usage: this.#report.entries(), partial: true });
    else this.#addUncounted(true);
    this.#hasStarted = false;
    this.#report = new TanstackReport();
  }

  /** @param {boolean} hasFailed */
  #addUncounted(hasFailed) {
    // As long as no end has `usage`, the node marks the reply by itself.
    if (this.#records.size > 0 || this.#sums.length > 0)
      this.#addRecord({ usage: [{}], partial: hasFailed || undefined });
  }

  /** @param {Json} state */
  #addRecord(state) {
    const modelCall = randomCallId();
    this.#records.set(modelCall, { modelCall, ...state });
  }

  #recordEvents() {
    this.#hasHandedOut = true;
    // The node ignores the terminal event of a run with records.
    for (const usage of this.#sums.splice(0)) this.#addRecord({ usage });
    return [...this.#records.values()].map(({ pending, ...record }) =>
      stepRecord(record.usage ? record : { ...record, usage: pending, partial: true }),
    );
  }
}
