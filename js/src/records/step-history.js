// An index of the step records of a run. It says for each step how often it has begun, and how it has ended.
import { unstoredCode } from "../steps/errors.js";
import { typesKey } from "../value-codec.js";
/** @import { Clock, Note, Usage } from "../types.js" */
/** @import { EarlierStep } from "./unfinished-steps.js" */

/**
 * @typedef {Object} Finished the record of a step that has ended
 * @property {string} step
 * @property {unknown} [value]
 * @property {import("../value-codec.js").Types} [types] of the value
 * @property {"text" | "json"} [result] of a tool: how the result beside the record is encoded
 * @property {number} [emitted] how many events directly before the record the value refers to
 * @property {any[]} [events] these events. `attachEvents` adds them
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
 * @property {number} [turn] its position among the optional records of such runs. The node adds this
 * @property {Note[]} [notes] what the step has added to the end of the run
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
   * All records. Those of earlier runs have the epoch 0, and those of retried runs -1.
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
      if (stored.joined) step.attempts++;
    } else {
      step.attempts++;
      step.isCutOff = true;
    }
    if (stored.optional) return true;
    step.wasCalled = true;
    const prefix = prefixOf(name);
    const records = this.#scopes.get(prefix);
    if (records) records.push(stored);
    else this.#scopes.set(prefix, [stored]);
    return true;
  }

  /**
   * Forgets the order of the steps inside a step, and their errors. The error of a tool stays, because the
   * conversation has it as the result of the call. So does that of a step whose result could not be stored.
   * @param {string} name
   */
  #resetInside(name) {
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
   * Returns the history of a step that continues one of an earlier run: the earlier records under the present name,
   * and then those of this run.
   * @param {string} name
   * @param {EarlierStep} earlier
   */
  continuing(name, earlier) {
    const history = new StepHistory();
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
   * Returns this history with newer records of this run.
   * @param {StepHistory} newer
   */
  renewed(newer) {
    const history = new StepHistory();
    for (const stored of [...this.#all.filter(({ epoch }) => epoch === 0), ...newer.#all]) history.add(stored);
    return history;
  }
}

/**
 * Returns the one or two records for which a row stands.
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
