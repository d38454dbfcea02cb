// A framework can mask the result of a durable tool before it sends that to the model. So the step of such a tool
// stores only its record, with the call's id in the field `held`. The call gets its result later:
//
//   - as the next request to the model has it (models/tools/tool-result-storing.js), or
//   - as the record has it, if `historyFor` or the end of the run comes first.
import { deepCopy } from "../cluster/json-copy.js";
import { resultEvent, stepRecord } from "../events.js";
import { failedResultEvent } from "../records/failed-tool-results.js";
import { errorOf } from "../records/failures.js";
import { typesKey } from "../value-codec.js";
/** @import { Execution, Finished, Journal, Json } from "../types.js" */

/** @typedef {Finished & { held: string }} HeldRecord */

/** The finished tools of a run whose calls have no result yet. */
export class ResultsAwaitingRequests {
  #execution;
  #journal;
  /**
   * By the ids of their calls.
   * @type {Map<string, HeldRecord>}
   */
  #records = new Map();
  #hasSkippedSteps = false;

  /**
   * @param {Execution} execution
   * @param {Journal} journal
   */
  constructor(execution, journal) {
    this.#execution = execution;
    this.#journal = journal;
  }

  /** @param {string} callId */
  get(callId) {
    return this.#records.get(callId);
  }

  /**
   * Adds the record of a tool, unless its call has got the result already.
   * @param {Finished | undefined} record
   */
  add(record) {
    if (record?.held === undefined || this.#journal.storedOnce.has(keyOf(record))) return;
    // The journal of a retry lacks the keys of the failed runs.
    if (record.retried && this.#journal.toolCalls.hasStoredResult(record.held)) return;
    // The program can change the value that it has got from the record.
    if (this.get(record.held)?.step !== record.step)
      this.#records.set(record.held, { ...record, held: record.held, value: deepCopy(record.value) });
  }

  /** Adds the tools inside the finished steps that this host has skipped. Call it only after the replay. */
  addSkipped() {
    if (this.#hasSkippedSteps) return;
    this.#hasSkippedSteps = true;
    const records = /** @type {Finished[]} */ (this.#journal.past.records);
    for (const record of records) if (!record.retried) this.add(record);
  }

  /**
   * Gives the call of a record its result. It returns what `storeOnce` returns.
   * @param {HeldRecord} record
   * @param {Json[]} events
   */
  publish(record, events) {
    this.#records.delete(record.held);
    this.#journal.toolCalls.idsWithoutResult.delete(record.held);
    return this.#execution.storeOnce(keyOf(record), events);
  }

  /** Gives each call its tool's own result. */
  async publishAll() {
    await Promise.all([...this.#records.values()].map((record) => this.publish(record, ownEventsOf(record))));
  }

  /** Returns the events for a cancelled run, with one list for each call. */
  afterCancel() {
    this.addSkipped();
    return [...this.#records.values()].map((record) => ownEventsOf(record));
  }
}

/** @param {Finished} record */
const keyOf = ({ step }) => `result of ${step}`;

/**
 * Returns the events that give a call the outcome of its tool. The first one is the result.
 * @param {HeldRecord} record
 * @param {string} [toolError] what the model has got for an exception
 * @returns {Json[]}
 */
export function ownEventsOf(record, toolError = record.error) {
  const { step: name, held: callId, error, value = null, types } = record;
  if (error !== undefined) return [failedResultEvent(callId, errorOf(record, { name })), stepRecord({ toolError })];
  const content = typeof value === "string" && !types ? value : JSON.stringify(value);
  return [resultEvent(callId, content, types && { [typesKey]: types })];
}
