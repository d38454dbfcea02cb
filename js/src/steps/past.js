import { unstoredCode } from "./errors.js";
import { typesKey } from "./values.js";

/**
 * @typedef {Object} Finished the record of a step that has ended
 * @property {string} step
 * @property {unknown} [value]
 * @property {import("./values.js").Types} [types] of the value
 * @property {"text" | "json"} [result] of a tool: how the result beside the record is encoded
 * @property {number} [emitted] how many events directly before the record the value refers to
 * @property {any[]} [events] these events. `takeEvents` adds them
 * @property {string} [error]
 * @property {string} [stack] of the error
 * @property {import("./failure.js").Cause} [cause] of the error
 * @property {string} [code] says why the step has failed, if its function has not thrown by itself
 * @property {string} [runId] of the child that has not completed
 * @property {string[]} [by] the inner steps whose failures have ended the function
 * @property {number} [tookMs] how long the function has run. Older versions do not store it
 * @property {import("./ending.js").Usage[]} [usage] the tokens of this attempt, without those of the steps inside it
 * @property {boolean} [interrupted]
 * @property {boolean} [retried] it is from a run that this one retries. The journal adds this
 * @property {import("./ending.js").Note[]} [notes] what the step has added to the end of the run
 * @property {import("./context.js").Changed} [context] what the step has changed in the context of its framework
 * @typedef {import("./order.js").Stored & { record: any, optional?: boolean }} Stored `optional`: the step began after a failure that a retry
 * tries again, so the agent need not call it. Its outcome has no place in the order
 * @typedef {import("./earlier.js").EarlierStep} EarlierStep
 */

/** Past is what earlier hosts have recorded about the steps of a run. */
export class Past {
  /** @type {Map<string, number>} */
  #attempts = new Map();
  /** @type {Map<string, Finished>} */
  #finished = new Map();
  /** The steps with a record that is not optional. @type {Set<string>} */
  #called = new Set();
  /** The steps that an agent in Python has cancelled. @type {Set<string>} */
  #cancelled = new Set();
  /** The records, by the prefix of their scope. @type {Map<string, import("./order.js").Stored[]>} */
  #scopes = new Map();
  /** The steps whose last attempt has no end. @type {Set<string>} */
  #cutOff = new Set();
  /** The number of `retry` records of each step. @type {Map<string, number>} */
  #failures = new Map();
  /** The last record of each step. It can say when a wait ends, or the next attempt begins. @type {Map<string, { until?: number, clock?: import("../clock.js").Stamp }>} */
  #until = new Map();
  /** All records. Those of earlier runs have the epoch 0, and those of retried runs -1. @type {Stored[]} */
  #all = [];

  /**
   * add takes the next record. It reports whether the record is about a step.
   * @param {Stored} stored
   */
  add(stored) {
    const { record } = stored;
    const name = nameIn(record);
    if (typeof name !== "string") return false;
    this.#all.push(stored);
    if (record.cancelled === name) return this.#cancelled.add(name), true;
    this.#until.set(name, record);
    this.#cutOff.delete(name);
    if (record.retry === name) return this.#addRetry(name, record.retried), true;
    if (record.step === name) {
      this.#finished.set(name, record);
    } else {
      this.#attempts.set(name, this.attemptsOf(name) + 1);
      this.#cutOff.add(name);
    }
    if (stored.optional) return true;
    this.#called.add(name);
    const prefix = prefixOf(name);
    if (!this.#scopes.has(prefix)) this.#scopes.set(prefix, []);
    this.#scopes.get(prefix)?.push(stored);
    return true;
  }

  /**
   * addRetry forgets the order of the steps inside a step, and their errors. The error of a tool stays, because the
   * conversation has it as the result of the call. So does that of a step whose result could not be stored.
   * @param {string} name
   * @param {boolean | undefined} retried the retry of a run gives a step all its attempts again
   */
  #addRetry(name, retried) {
    if (!retried) this.#failures.set(name, this.failuresOf(name) + 1);
    if (!this.#scopes.has(`${name}/`)) return;
    const isInside = (/** @type {string} */ other) => other.startsWith(`${name}/`);
    for (const names of [this.#scopes, this.#failures, this.#until, this.#cancelled]) for (const other of names.keys()) if (isInside(other)) names.delete(other);
    for (const [other, { error, code }] of this.#finished) {
      if (isInside(other) && typeof error === "string" && code !== unstoredCode && !other.startsWith("tool:", prefixOf(other).length)) this.#finished.delete(other);
    }
  }

  /** All records about steps, also those that have no place in the order. @returns {Array<{ begin?: string, step?: string }>} */
  get records() {
    return this.#all.map(({ record }) => record);
  }

  /** @param {string} name */
  failuresOf(name) {
    return this.#failures.get(name) ?? 0;
  }

  /**
   * @param {string} name
   * @param {import("../clock.js").Clock} clock of this host
   */
  untilOf(name, clock) {
    const { until, clock: stamp } = this.#until.get(name) ?? {};
    return typeof until === "number" ? clock.fromRecord(until, stamp) : undefined;
  }

  /** @param {string} name */
  isCutOff(name) {
    return this.#cutOff.has(name);
  }

  /** @param {string} name */
  attemptsOf(name) {
    return this.#attempts.get(name) ?? 0;
  }

  /** wasCalled reports whether an earlier host has called a step on the path that this host repeats. @param {string} name */
  wasCalled(name) {
    return this.#called.has(name);
  }

  /** @param {string} name */
  recordOf(name) {
    return this.#finished.get(name);
  }

  /** @param {string} name */
  isCancelled(name) {
    return this.#cancelled.has(name);
  }

  /**
   * recordsIn returns the calls and the results of one scope. The agent has not seen the result of a cancelled step.
   * @param {string} prefix
   */
  recordsIn(prefix) {
    return (this.#scopes.get(prefix) ?? []).filter(({ record: { step } }) => step === undefined || !this.isCancelled(step));
  }

  /**
   * continuing returns the past of a step that continues one of an earlier run: the earlier records under the present name,
   * and then those of this run.
   * @param {string} name
   * @param {EarlierStep} earlier
   */
  continuing(name, earlier) {
    const past = new Past();
    for (const { event, events = [] } of earlier.records) {
      const record = { ...event };
      for (const kind of ["begin", "step", "cancelled", "retry"]) if (typeof record[kind] === "string") record[kind] = name + record[kind].slice(earlier.name.length);
      takeEvents(record, events);
      past.add({ record, epoch: 0, time: 0 });
    }
    const isPart = (/** @type {string} */ other) => other === name || other.startsWith(`${name}/`);
    for (const stored of this.#all) if (isPart(nameIn(stored.record))) past.add(stored);
    return past;
  }

  /**
   * renewed returns this past with newer records of this run.
   * @param {Past} newer
   */
  renewed(newer) {
    const past = new Past();
    for (const stored of [...this.#all.filter(({ epoch }) => epoch === 0), ...newer.#all]) past.add(stored);
    return past;
  }
}

/** @param {any} record */
const nameIn = (record) => record.cancelled ?? record.retry ?? record.step ?? record.begin;

/** @param {string} name */
const prefixOf = (name) => name.slice(0, name.lastIndexOf("/") + 1);

/**
 * takeEvents completes a record with the events that it refers to.
 * @param {Finished} record
 * @param {any[]} events
 */
export function takeEvents(record, events) {
  for (const event of events) {
    if (record.result) Object.assign(record, record.result === "json" ? { value: JSON.parse(event.content), types: event.metadata?.[typesKey] } : { value: event.content });
    else (record.events ??= []).push(event);
  }
}
