/**
 * @typedef {Object} Finished the record of a step that has ended
 * @property {string} step
 * @property {unknown} [value]
 * @property {"text" | "json"} [result] of a tool: how the result beside the record is encoded
 * @property {number} [emitted] how many events directly before the record the value refers to
 * @property {any[]} [events] these events. `takeEvents` adds them
 * @property {string} [error]
 * @property {boolean} [interrupted]
 * @property {import("./ending.js").Note[]} [notes] what the step has added to the end of the run
 * @property {import("./context.js").Changed} [context] what the step has changed in the context of its framework
 * @typedef {import("./earlier.js").EarlierStep} EarlierStep
 */

/** Past is what earlier hosts have recorded about the steps of a run. */
export class Past {
  /** @type {Map<string, number>} */
  #attempts = new Map();
  /** @type {Map<string, Finished>} */
  #finished = new Map();
  /** The steps that an agent in Python has cancelled. @type {Set<string>} */
  #cancelled = new Set();
  /** The records, by the prefix of their scope. @type {Map<string, import("./order.js").Stored[]>} */
  #scopes = new Map();

  /**
   * add takes the next record. It reports whether the record is about a step.
   * @param {import("./order.js").Stored & { record: any }} stored
   */
  add(stored) {
    const { begin, step, cancelled } = stored.record;
    if (typeof cancelled === "string") return this.#cancelled.add(cancelled), true;
    if (typeof (step ?? begin) !== "string") return false;
    if (step === undefined) this.#attempts.set(begin, this.attemptsOf(begin) + 1);
    else this.#finished.set(step, stored.record);
    const prefix = prefixOf(step ?? begin);
    if (!this.#scopes.has(prefix)) this.#scopes.set(prefix, []);
    this.#scopes.get(prefix)?.push(stored);
    return true;
  }

  /** @param {string} name */
  attemptsOf(name) {
    return this.#attempts.get(name) ?? 0;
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
      for (const kind of ["begin", "step", "cancelled"]) if (typeof record[kind] === "string") record[kind] = name + record[kind].slice(earlier.name.length);
      takeEvents(record, events);
      past.add({ record, epoch: 0, time: 0 });
    }
    const isPart = (/** @type {string} */ other) => other === name || other.startsWith(`${name}/`);
    for (const stored of [...this.#scopes.values()].flat()) if (isPart(stored.record.step ?? stored.record.begin ?? "")) past.add(stored);
    for (const cancelled of this.#cancelled) past.#cancelled.add(cancelled);
    return past;
  }
}

/** @param {string} name */
const prefixOf = (name) => name.slice(0, name.lastIndexOf("/") + 1);

/**
 * takeEvents completes a record with the events that it refers to.
 * @param {Finished} record
 * @param {any[]} events
 */
export function takeEvents(record, events) {
  for (const event of events) {
    if (record.result) record.value = record.result === "json" ? JSON.parse(event.content) : event.content;
    else (record.events ??= []).push(event);
  }
}
