// After a takeover, a new host repeats the order in which the agent has called its steps and got their results, so that
// a race keeps its winner. For example: call A, call B, result B, call C, result A, result C.
//
// This file reconstructs that order from the step records of one scope, which is the agent or the function of one step.
// replay-order.js enforces it.
import { withoutNumber } from "./same-name-warning.js";

/**
 * @typedef {Object} Stored a step record of the scope. It has the step's name in `begin` if the step has started, and
 *   in `step` if it has a result. A start record can also have:
 *   - `seen`: the number of results that the code had got when it called the step
 *   - `ms`: how long the host had been in the scope then
 *   - `dropped`: the model calls that its host has left out, because their prompt had changed
 * @property {{ begin?: string, step?: string, seen?: number, ms?: number, dropped?: string[] }} record
 * @property {number} epoch
 * @property {number} time
 * @typedef {Object} Recorded a step that an earlier host has called
 * @property {string} name
 * @property {number} ms how long that host had been in the scope when it called the step
 * @property {boolean} hasResult
 * @property {boolean} called this host has called it. replay-order.js sets this
 * @property {boolean} passed the replay has handed its result over. replay-order.js sets this
 * @property {boolean} optional this host need not call it, because it may come from a callback of a streaming step
 * @property {number} at the index of its call among the entries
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
      // `record.seen` is lower than `results` if the record was stored late. Without that field, the code had got all
      // results so far. A dropped call sorts last.
      const seen = onceDropped.has(name) ? afterAllResults : Math.min(record.seen ?? results, results);
      isSorted &&= seen === results;
      entries.push({ isCall: true, step, seen });
    }
    if (record.step === undefined) continue;
    step.hasResult = true;
    entries.push({ isCall: false, step, seen: results++ });
  }

  // A start record can be stored after results that came later than its call. Move such calls back to their position.
  if (!isSorted) entries.sort(bySeenWithCallsFirst);
  entries.forEach(({ isCall, step }, index) => {
    if (isCall) step.at = index;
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
  return { name, ms, hasResult: false, called: false, passed: false, optional: false, at: 0 };
}

/**
 * Returns the model calls that some host has dropped, because their prompt had changed. Such a call has lost its
 * position: a later host can have made it at any time.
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

/**
 * Marks the steps that the callbacks of a streaming step may have called as optional. A stored result does not stream,
 * so those callbacks do not run on this host.
 *
 * These are the steps that were called while the streaming step was open. A slow callback can lag behind the stream, so
 * later steps with the same names count, too, until the next streaming step with the same name.
 * @param {Entry[]} entries
 * @param {Recorded} streaming
 */
export function makeCallbackStepsOptional(entries, streaming) {
  const callbackNames = new Set();
  let hasStreamEnded = false;
  for (let index = streaming.at + 1; index < entries.length; index++) {
    const { isCall, step } = entries[index];
    // The loop begins after the call of the streaming step, so its only further entry is its result.
    hasStreamEnded ||= step === streaming;
    if (!isCall) continue;
    const name = withoutNumber(step.name); // "save#2" gives "save"
    if (hasStreamEnded && name === withoutNumber(streaming.name)) return;
    if (!hasStreamEnded) callbackNames.add(name);
    if (callbackNames.has(name)) step.optional = true;
  }
}
