// An index of the step records of a run. Take these records:
//
//   { begin: "order#1" }, { begin: "order#1/charge#1" }, { step: "order#1/charge#1", value: 12 }
//
// A new host asks about single steps: "order#1" has one attempt and is cut off, and "order#1/charge#1" has a result.
// It also asks for the records of a scope, to repeat their order. The scope "order#1/" has the last two.
//
// The field with the step's name tells the kind of a record: `begin` starts an attempt, `step` is the outcome, `retry`
// ends a failed attempt that another one follows, and `cancelled` says that the agent has cancelled the step.
import { guardName } from "./held-result-guard.js";
import { attachEvents, nameIn, prefixOf, splitJoined, withoutNumber } from "./step-record.js";
import { StepState } from "./step-state.js";
/** @import { Clock } from "../types.js" */
/** @import { Stored } from "./step-record.js" */
/** @import { EarlierStep } from "./steps-of-earlier-resumes.js" */

/** Marks the records that `continuing` takes from an earlier run. No host has this epoch. */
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
   * The names, without their numbers, of the steps that a host has marked as unordered.
   * @type {Set<string>}
   */
  #unordered = new Set();
  /**
   * The start records and the outcomes, by the prefix of their scope.
   * @type {Map<string, Stored[]>}
   */
  #recordsByScope = new Map();
  /**
   * All records, in the order of `add`.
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
    if (typeof name !== "string" || name === guardName) return false;
    this.#all.push(stored);
    if (record.cancelled === name) {
      this.#cancelled.add(name);
      return true;
    }
    if (record.unordered === true) this.#unordered.add(withoutNumber(name));
    const step = this.#stateOf(name);
    if (record.retry === name) {
      step.addRetry(stored);
      this.#resetInside(name);
      return true;
    }
    if (record.step === name) step.addOutcome(stored);
    else step.addStart(stored);
    // A run that continues a failed one need not call the steps that began after the failure, such as a refund. Their
    // records are `optional`, and get no position in the order.
    if (!stored.optional) {
      step.wasCalled = true;
      this.#addToScope(name, stored);
    }
    return true;
  }

  /**
   * @param {string} name
   * @param {Stored} stored
   */
  #addToScope(name, stored) {
    const prefix = prefixOf(name);
    const recordsOfScope = this.#recordsByScope.get(prefix);
    if (recordsOfScope) recordsOfScope.push(stored);
    else this.#recordsByScope.set(prefix, [stored]);
  }

  /**
   * Returns the state of a step, and creates it for the first record.
   * @param {string} name
   */
  #stateOf(name) {
    let step = this.#steps.get(name);
    if (!step) {
      step = new StepState();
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
    if (!this.#recordsByScope.has(prefix)) return;
    deleteWithPrefix(this.#recordsByScope, prefix);
    deleteWithPrefix(this.#cancelled, prefix);
    for (const [innerName, step] of this.#steps) {
      if (innerName.startsWith(prefix)) step.resetForOuterRetry(innerName);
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

  /**
   * Returns the outcome of a step.
   * @param {string} name
   */
  recordOf(name) {
    return this.#steps.get(name)?.finished;
  }

  /** @param {string} name */
  isCancelled(name) {
    return this.#cancelled.has(name);
  }

  /**
   * Reports whether a step shares its name with steps that have had no fixed order.
   * @param {string} name
   */
  isUnordered(name) {
    return this.#unordered.size > 0 && this.#unordered.has(withoutNumber(name));
  }

  /**
   * Returns the calls and the results of one scope. The agent has not seen the result of a cancelled step.
   * @param {string} prefix
   */
  recordsIn(prefix) {
    const records = this.#recordsByScope.get(prefix) ?? [];
    if (this.#cancelled.size === 0) return records;
    // A node can join a start record and its outcome into one. That is split, so that a cancelled step's call stays.
    return records.flatMap(splitJoined).filter(({ record: { step } }) => step === undefined || !this.isCancelled(step));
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
    attachEvents(record, referredEvents); // a record only refers to its events, such as the one with a tool's result
    return record;
  });
}
