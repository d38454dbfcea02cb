// An index of the step records of a run. A new host asks it how often each step has begun, and how it has ended.
//
// A record has the name of its step in one of the fields `begin`, `retry`, `step` and `cancelled` (step-record.js).
// Steps can be nested, as in `order#1/charge#2`. The steps directly inside one step form a scope, whose prefix is
// `order#1/`. Within each scope, a new host repeats the recorded order of calls and results.
//
// The retry of a failed run inherits that run's records, marked as `retried`. Those of steps that began after the
// failure are also *optional*: the agent need not call these steps again, so they have no position in the order.
import { unstoredCode } from "../steps/errors.js";
import { attachEvents, nameIn, prefixOf, splitJoined } from "./step-record.js";
/** @import { Clock } from "../types.js" */
/** @import { Finished, Stored } from "./step-record.js" */
/** @import { EarlierStep } from "./steps-of-earlier-resumes.js" */

/**
 * @typedef {Object} StepState what the records say about one step
 * @property {number} attempts
 * @property {number} failures the number of its `retry` records
 * @property {boolean} isCutOff its last attempt has no end
 * @property {boolean} wasCalled it has a record that is not optional
 * @property {{ until?: number, clock?: import("../lease/clock.js").Stamp } | undefined} last its last record. It can
 *   say when a wait ends, or the next attempt begins
 * @property {Finished | undefined} finished
 */

/** The epoch of the records of a run that has resumed the same interrupt before. */
const earlierRunEpoch = 0;

/** What earlier hosts have recorded about the steps of a run. */
export class StepHistory {
  /** @type {Map<string, StepState>} */
  #steps = new Map();
  /**
   * The steps that the agent has cancelled.
   * @type {Set<string>}
   */
  #cancelled = new Set();
  /**
   * The records, by the prefix of their scope.
   * @type {Map<string, Stored[]>}
   */
  #scopes = new Map();
  /**
   * All records. Those of runs that resumed the same interrupt before have the epoch 0, and those of retried runs -1.
   * @type {Stored[]}
   */
  #all = [];

  /**
   * Adds the next record. It reports whether the record is about a step.
   * @param {Stored} stored
   */
  add(stored) {
    const { record } = stored;
    const name = nameIn(record);
    if (typeof name !== "string") return false;
    this.#all.push(stored);
    if (record.cancelled === name) this.#cancelled.add(name);
    else if (record.retry === name) this.#addRetry(name, record);
    else this.#addStartOrOutcome(name, stored);
    return true;
  }

  /**
   * @param {string} name
   * @param {any} record
   */
  #addRetry(name, record) {
    const step = this.#stateOf(name);
    step.last = record;
    step.isCutOff = false;
    // A `retry` record of a retried run does not count, so that the step gets all its attempts again.
    if (!record.retried) step.failures++;
    this.#resetInside(name);
  }

  /**
   * @param {string} name
   * @param {Stored} stored
   */
  #addStartOrOutcome(name, stored) {
    const { record, joined, optional } = stored;
    const isStart = record.step !== name;
    const step = this.#stateOf(name);
    step.last = record;
    step.isCutOff = isStart; // until a later record ends the attempt
    // The node can join an outcome with the start record directly before it. That outcome also counts as a start.
    if (isStart || joined) step.attempts++;
    if (!isStart) step.finished = record;
    if (optional) return;

    step.wasCalled = true;
    const prefix = prefixOf(name);
    const recordsOfScope = this.#scopes.get(prefix);
    if (recordsOfScope) recordsOfScope.push(stored);
    else this.#scopes.set(prefix, [stored]);
  }

  /**
   * Returns the state of a step, and creates it for the first record.
   * @param {string} name
   */
  #stateOf(name) {
    let step = this.#steps.get(name);
    if (!step) {
      step = { attempts: 0, failures: 0, isCutOff: false, wasCalled: false, last: undefined, finished: undefined };
      this.#steps.set(name, step);
    }
    return step;
  }

  /**
   * Prepares the next attempt of a step: forgets the order and the errors of its inner steps, so that the failed ones
   * run again.
   * @param {string} name
   */
  #resetInside(name) {
    const prefix = `${name}/`;
    if (!this.#scopes.has(prefix)) return;
    deleteWithPrefix(this.#scopes, prefix);
    deleteWithPrefix(this.#cancelled, prefix);
    for (const [innerName, step] of this.#steps) {
      if (!innerName.startsWith(prefix)) continue;
      step.failures = 0;
      step.last = undefined;
      if (isRetriedWithOuterStep(innerName, step)) step.finished = undefined;
    }
  }

  /** The number of steps. */
  get size() {
    return this.#steps.size;
  }

  /**
   * All records about steps, also those that have no position in the order.
   * @returns {Array<{ begin?: string, step?: string, value?: unknown, retried?: boolean }>}
   */
  get records() {
    return this.#all.flatMap(splitJoined).map(({ record }) => record);
  }

  /** @param {string} name */
  failuresOf(name) {
    return this.#steps.get(name)?.failures ?? 0;
  }

  /**
   * Returns when the wait of a step ends, or its next attempt begins.
   * @param {string} name
   * @param {Clock} clock of this host
   */
  untilOf(name, clock) {
    const { until, clock: stamp } = this.#steps.get(name)?.last ?? {};
    return typeof until === "number" ? clock.fromRecord(until, stamp) : undefined;
  }

  /** @param {string} name */
  isCutOff(name) {
    return this.#steps.get(name)?.isCutOff ?? false;
  }

  /** @param {string} name */
  attemptsOf(name) {
    return this.#steps.get(name)?.attempts ?? 0;
  }

  /**
   * Reports whether an earlier host has called a step. Optional records do not count.
   * @param {string} name
   */
  wasCalled(name) {
    return this.#steps.get(name)?.wasCalled ?? false;
  }

  /** @param {string} name */
  recordOf(name) {
    return this.#steps.get(name)?.finished;
  }

  /** @param {string} name */
  isCancelled(name) {
    return this.#cancelled.has(name);
  }

  /**
   * Returns the calls and the results of one scope. The agent has not seen the result of a cancelled step.
   * @param {string} prefix
   */
  recordsIn(prefix) {
    const records = this.#scopes.get(prefix) ?? [];
    return this.#cancelled.size === 0
      ? records
      : records.flatMap(splitJoined).filter(({ record: { step } }) => step === undefined || !this.isCancelled(step));
  }

  /**
   * Returns the history for a step that an earlier run has begun, when it resumed the same interrupt. It has the
   * records of that run, renamed to the step's present name, and then the records of this run.
   * @param {string} name
   * @param {EarlierStep} earlier
   */
  continuing(name, earlier) {
    const history = new StepHistory();
    for (const record of renamedRecords(earlier, name)) history.add({ record, epoch: earlierRunEpoch, time: 0 });
    for (const stored of this.#all) {
      const stepName = nameIn(stored.record);
      if (stepName === name || stepName.startsWith(`${name}/`)) history.add(stored);
    }
    return history;
  }

  /**
   * Returns the history for the next attempt of a step, which must see the inner steps of the last attempt.
   * It keeps the records that `continuing` has taken from an earlier run, and replaces all others.
   * @param {StepHistory} newer this run's records, read from the log again
   */
  renewed(newer) {
    const history = new StepHistory();
    const ofEarlierRuns = this.#all.filter(({ epoch }) => epoch === earlierRunEpoch);
    for (const stored of [...ofEarlierRuns, ...newer.#all]) history.add(stored);
    return history;
  }
}

/**
 * Reports whether a step has failed, and runs again in the next attempt of the step around it. Two kinds of error stay:
 * that of a tool, which the conversation has as the result of the tool call, and that of a step that has had its effect
 * but could not store its result.
 * @param {string} name
 * @param {StepState} step
 */
function isRetriedWithOuterStep(name, { finished }) {
  const isTool = name.startsWith("tool:", prefixOf(name).length);
  return typeof finished?.error === "string" && finished.code !== unstoredCode && !isTool;
}

/**
 * @param {Map<string, unknown> | Set<string>} collection
 * @param {string} prefix
 */
function deleteWithPrefix(collection, prefix) {
  for (const key of collection.keys()) if (key.startsWith(prefix)) collection.delete(key);
}

/**
 * Returns copies of the records of an earlier step and its inner steps, as if that step had another name.
 * @param {EarlierStep} earlier
 * @param {string} name
 */
function renamedRecords(earlier, name) {
  return earlier.records.map(({ event: original, events: referredEvents = [] }) => {
    const record = { ...original };
    for (const kind of ["begin", "step", "cancelled", "retry"]) {
      if (typeof record[kind] === "string") record[kind] = name + record[kind].slice(earlier.name.length);
    }
    attachEvents(record, referredEvents);
    return record;
  });
}
