// A host stores the progress of each step in the log, as step records. This file has their format.
//
// The field that has the step's name says what kind of record it is:
//   { begin: name }       an attempt has started
//   { retry: name }       an attempt has failed, and another one follows
//   { step: name, … }     the outcome: a value, an error or an interruption
//   { cancelled: name }   the agent has stopped waiting for the step
//
// The records of model calls are in usage/call-meter.js.
//
// A *retry* of a run is a new run that continues a failed one. It gets the records of the failed run, too. Some of them
// are *optional*: their steps began after the failure, such as a refund. If the retry succeeds, it need not call these.
import { typesKey } from "../value-codec.js";
/** @import { Note } from "../types.js" */

/**
 * @typedef {Object} Finished the record of a step that has ended
 * @property {string} step
 * @property {unknown} [value]
 * @property {import("../value-codec.js").Types} [types] of the value
 * @property {"text" | "json"} [result] for a tool: the value is in the TOOL_CALL_RESULT before the record, in this
 *   format
 * @property {number} [emitted] the step's value refers to events that the step has emitted. This is their number. They
 *   are directly before the record in the log
 * @property {any[]} [events] the events that `emitted` counts. `attachEvents` adds them
 * @property {string} [error]
 * @property {string} [toolError] what the model has got for the failed result directly before the record
 * @property {string} [held] for a tool: the id of its call, if the step has not published the result
 * @property {string} [stack] of the error
 * @property {import("./exception-codec.js").Cause} [cause] of the error
 * @property {string} [code] a reason for the failure other than an exception of the function, such as a timeout
 * @property {string} [runId] of the child that has not completed
 * @property {string[]} [by] the inner steps whose failures have ended the function
 * @property {number} [tookMs] how long the function has run. Old records lack it
 * @property {boolean} [interrupted]
 * @property {boolean} [warns] the model gets a warning about the interruption, although the tool call is not marked
 * @property {boolean} [retried] whether the record is from a failed run that this run retries. It is added on reading
 * @property {number} [turn] for an optional record, a number that the node adds. The agent gets the results of optional
 *   steps in the order of these numbers
 * @property {Note[]} [notes] what the step has added to the terminal event, such as interrupts
 * @property {import("../context/change-tracker.js").Changed} [context] what the step has changed in the context of its
 *   framework
 */

/**
 * @typedef {Object} Stored a record, with what the log knows about it
 * @property {any} record
 * @property {number} epoch of the host that has stored it
 * @property {number} time
 * @property {boolean} [optional] whether the record is optional (see the top of this file)
 * @property {boolean} [joined] whether the node has merged the outcome with the start record directly before it. `time`
 *   is then that of the start
 */

/**
 * Splits a joined record into its start record and its outcome. Other records stay as they are.
 * @param {Stored} stored
 * @returns {Stored[]}
 */
export const splitJoined = (stored) =>
  stored.joined ? [{ ...stored, record: { begin: stored.record.step } }, stored] : [stored];

/**
 * Returns the name of the step that a record is about, if any.
 * @param {any} record
 */
export const nameIn = (record) => record.cancelled ?? record.retry ?? record.step ?? record.begin;

/**
 * Returns the prefix of the scope in which a step is called: `order#1/` for `order#1/charge#2`.
 * @param {string} name
 */
export const prefixOf = (name) => name.slice(0, name.lastIndexOf("/") + 1);

/** @param {string} name such as "fetch#2", which gives "fetch" */
export const withoutNumber = (name) => name.slice(0, name.lastIndexOf("#"));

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
