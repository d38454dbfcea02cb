// An index of the step records of a run. A new host asks it how often each step has begun, and how it has ended.
//
// The field that has the step's name says what kind of record it is:
//   { begin: name }       an attempt has started
//   { retry: name }       an attempt has failed, and another one follows
//   { step: name, … }     the outcome: a value, an error or an interruption
//   { cancelled: name }   the agent has stopped waiting for the step
//
// Steps can be nested, as in `order#1/charge#2`. The steps directly inside one step form a scope, whose prefix is
// `order#1/`. Within each scope, a new host repeats the recorded order of calls and results.
import { unstoredCode } from "../steps/errors.js";
import { typesKey } from "../value-codec.js";
/** @import { Clock, Note, Usage } from "../types.js" */
/** @import { EarlierStep } from "./steps-of-earlier-resumes.js" */

/**
 * @typedef {Object} Finished the record of a step that has ended
 * @property {string} step
 * @property {unknown} [value]
 * @property {import("../value-codec.js").Types} [types] of the value
 * @property {"text" | "json"} [result] for a tool: the value is in the TOOL_CALL_RESULT before the record, in this
 *   format
 * @property {number} [emitted] how many events directly before the record the value refers to
 * @property {any[]} [events] the events that `emitted` counts. `attachEvents` adds them
 * @property {string} [error]
 * @property {string} [stack] of the error
 * @property {import("./failures.js").Cause} [cause] of the error
 * @property {string} [code] says why the step has failed, if its function has not thrown by itself
 * @property {string} [runId] of the child that has not completed
 * @property {string[]} [by] the inner steps whose failures have ended the function
 * @property {number} [tookMs] how long the function has run. Older versions do not store it
 * @property {Usage[]} [usage] the tokens of this attempt, without those of the steps inside it
 * @property {boolean} [interrupted]
 * @property {boolean} [retried] it is from a run that this one retries. The journal adds this
 * @property {number} [turn] its position among the optional records of retried runs. The node adds this
 * @property {Note[]} [notes] what the step has added to the terminal event, such as interrupts
 * @property {import("../context/change-tracker.js").Changed} [context] what the step has changed in the context of its
 *   framework
 * @typedef {import("./replay-order.js").Stored & { record: any, optional?: boolean, joined?: boolean }} Stored a record
 *   with its epoch and time. `optional`: the step began after a failure that a retry tries again. The agent need not
 *   call it, and its outcome has no position in the order. `joined`: the outcome also stands for the `begin` directly
 *   before it, and has its time
 * @typedef {Object} StepState what the records say about one step
 * @property {number} attempts
 * @property {number} failures the number of its `retry` records
 * @property {boolean} isCutOff its last attempt has no end
 * @property {boolean} wasCalled it has a record that is not optional
 * @property {{ until?: number, clock?: import("../lease/clock.js").Stamp } | undefined} last its last record. It can
 *   say when a wait ends, or the next attempt begins
 * @property {Finished | undefined} finished
 */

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
   * @type {Map<string, import("./replay-order.js").Stored[]>}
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
    if (record.cancelled === name) {
      this.#cancelled.add(name);
      return true;
    }

    // Update the state of the step.
    let step = this.#steps.get(name);
    if (!step) {
      step = { attempts: 0, failures: 0, isCutOff: false, wasCalled: false, last: undefined, finished: undefined };
      this.#steps.set(name, step);
    }
    step.last = record;
    step.isCutOff = false;
    if (record.retry === name) {
      if (!record.retried) step.failures++; // the retry of a run gives a step all its attempts again
      this.#resetInside(name);
      return true;
    }
    if (record.step === name) {
      step.finished = record;
      // A joined outcome also stands for the start record of its attempt.
      if (stored.joined) step.attempts++;
    } else {
      // A start record. The attempt counts as cut off until a later record ends it.
      step.attempts++;
      step.isCutOff = true;
    }

    // Add the record to the order that a new host repeats. An optional record has no position in that order.
    if (stored.optional) return true;
    step.wasCalled = true;
    const prefix = prefixOf(name);
    const records = this.#scopes.get(prefix);
    if (records) records.push(stored);
    else this.#scopes.set(prefix, [stored]);
    return true;
  }

  /**
   * Prepares the next attempt of a step: forgets the order and the errors of its inner steps, so that the failed ones
   * run again. Two kinds of error stay: that of a tool, which the conversation has as the result of the tool call, and
   * that of a step that has had its effect but could not store its result.
   * @param {string} name
   */
  #resetInside(name) {
    // A step without inner steps has nothing to reset.
    if (!this.#scopes.has(`${name}/`)) return;
    const isInside = (/** @type {string} */ other) => other.startsWith(`${name}/`);
    for (const names of [this.#scopes, this.#cancelled])
      for (const other of names.keys()) if (isInside(other)) names.delete(other);
    for (const [other, step] of this.#steps) {
      if (!isInside(other)) continue;
      step.failures = 0;
      step.last = undefined;
      const { error, code } = step.finished ?? {};
      const isTool = other.startsWith("tool:", prefixOf(other).length);
      if (typeof error === "string" && code !== unstoredCode && !isTool) step.finished = undefined;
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
   * Reports whether an earlier host has called a step on the path that this host repeats.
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
    // `event` is the step record, and `events` are the events that it refers to. The epoch 0 marks an earlier run.
    for (const { event, events = [] } of earlier.records) {
      const record = { ...event };
      for (const kind of ["begin", "step", "cancelled", "retry"])
        if (typeof record[kind] === "string") record[kind] = name + record[kind].slice(earlier.name.length);
      attachEvents(record, events);
      history.add({ record, epoch: 0, time: 0 });
    }
    const isPart = (/** @type {string} */ other) => other === name || other.startsWith(`${name}/`);
    for (const stored of this.#all) if (isPart(nameIn(stored.record))) history.add(stored);
    return history;
  }

  /**
   * Returns a history with the records that came from an earlier run, and a fresh reading of this run's records.
   * @param {StepHistory} newer
   */
  renewed(newer) {
    const history = new StepHistory();
    for (const stored of [...this.#all.filter(({ epoch }) => epoch === 0), ...newer.#all]) history.add(stored);
    return history;
  }
}

/**
 * Splits a joined record into its start record and its outcome. Other records stay as they are.
 * @param {Stored} stored
 * @returns {Stored[]}
 */
const splitJoined = (stored) =>
  stored.joined ? [{ ...stored, record: { begin: stored.record.step } }, stored] : [stored];

/** @param {any} record */
const nameIn = (record) => record.cancelled ?? record.retry ?? record.step ?? record.begin;

/** @param {string} name */
const prefixOf = (name) => name.slice(0, name.lastIndexOf("/") + 1);

/**
 * Completes a record with the events that it refers to.
 * @param {Finished} record
 * @param {any[]} events
 */
export function attachEvents(record, events) {
  for (const event of events) {
    if (!record.result) {
      // The outcome of an ordinary step lists its events. For a tool (`result`), the event's content is the value.
      record.events ??= [];
      record.events.push(event);
    } else if (record.result === "json") {
      record.value = JSON.parse(event.content);
      record.types = event.metadata?.[typesKey];
    } else {
      record.value = event.content;
    }
  }
}
