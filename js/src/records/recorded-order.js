// After a takeover, a new host repeats the order in which the agent has called its steps and got their results, so that
// a race keeps its winner. This file reconstructs that order from the step records of one scope:
//
//   records   begin A, begin B, step B, begin C {seen: 0}, step A, step C
//   entries   call A, call B, call C, result B, result A, result C
//
// The start record of C was stored late. Its `seen` says that the code had got no result when it called C.

/**
 * @typedef {Object} Stored a step record of the scope. It has the step's name in `begin` if the step has started, and
 *   in `step` if it has a result. A start record can also have:
 *   - `seen`: the number of results that the code had got when it called the step. By default, all so far
 *   - `ms`: how long the host had been in the scope then
 *   - `dropped`: the model calls that its host has left out, because their prompt had changed
 * @property {{ begin?: string, step?: string, seen?: number, ms?: number, dropped?: string[] }} record
 * @property {number} epoch
 * @property {number} time
 *
 * @typedef {Object} Recorded a step that an earlier host has called
 * @property {string} name
 * @property {number} ms how long that host had been in the scope when it called the step
 * @property {boolean} hasResult
 * @property {number} callIndex the index of its call among the entries
 * @property {boolean} isCalled whether this host has called it. The replay sets this flag and the next two
 * @property {boolean} isHandedOver whether the replay has reached its result, and released it to the code
 * @property {boolean} mayBeFromCallback whether a callback of a streaming step may have called it
 *
 * @typedef {Object} Entry the call or the result of a step
 * @property {boolean} isCall
 * @property {Recorded} step
 * @property {number} seen the number of results that the code had got before it
 */

/**
 * Returns the calls and the results of a scope, in the order in which its code has seen them, and their steps by name.
 * @param {Stored[]} records
 * @param {string} prefix what the step names in the scope begin with
 */
export function recordedOrderOf(records, prefix) {
  /** @type {Map<string, Recorded>} */
  const steps = new Map();
  /** @type {Entry[]} */
  const entries = [];
  /**
   * The time of each host's first record, by epoch. `ms` counts from there, so it excludes the time without a host.
   * @type {Map<number, number>}
   */
  const hostStarts = new Map();
  const onceDropped = droppedCallsIn(records, prefix);
  const afterAllResults = records.length;
  let results = 0;
  let isSorted = true;

  for (const { record, epoch, time } of records) {
    if (!hostStarts.has(epoch)) hostStarts.set(epoch, time);
    const name = /** @type {string} */ (record.step ?? record.begin);
    let step = steps.get(name);
    if (!step) {
      step = newStep(name, record, time, hostStarts.get(epoch));
      steps.set(name, step);
      const seen = onceDropped.has(name) ? afterAllResults : Math.min(record.seen ?? results, results);
      isSorted &&= seen === results;
      entries.push({ isCall: true, step, seen });
    }
    if (record.step === undefined) continue;
    step.hasResult = true;
    entries.push({ isCall: false, step, seen: results++ });
  }

  // Move calls such as C to their position.
  if (!isSorted) entries.sort(bySeenWithCallsFirst);
  entries.forEach(({ isCall, step }, index) => {
    if (isCall) step.callIndex = index;
  });
  return { entries, steps };
}

/**
 * @param {string} name
 * @param {Stored["record"]} record the first one of the step
 * @param {number} time of that record
 * @param {number | undefined} hostStart
 * @returns {Recorded}
 */
function newStep(name, record, time, hostStart) {
  // A host stores `record.ms` only if the times of its records would miss a long replay. So the larger value counts.
  const ms = Math.max(record.ms ?? 0, time - (hostStart ?? time));
  return { name, ms, hasResult: false, callIndex: 0, isCalled: false, isHandedOver: false, mayBeFromCallback: false };
}

/**
 * Returns the model calls that some host has dropped, because their prompt had changed. Such a call has lost its
 * position: a later host can have made it at any time. So it sorts last.
 * @param {Stored[]} records
 * @param {string} prefix
 * @returns {Set<string>}
 */
function droppedCallsIn(records, prefix) {
  if (!prefix) return new Set(); // the agent's own scope drops nothing
  return new Set(records.flatMap(({ record }) => record.dropped ?? []).map((name) => prefix + name));
}

/** @type {(a: Entry, b: Entry) => number} */
const bySeenWithCallsFirst = (a, b) => a.seen - b.seen || Number(b.isCall) - Number(a.isCall);
