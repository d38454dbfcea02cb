// When a step succeeds, one append stores its record together with its events for readers, so that a crash never
// separates them. For a tool that has streamed a text and returns "rain", that append has:
//
//   TEXT_MESSAGE_END                         from `attempt.kept()`, which also has the events that the step has emitted
//   TOOL_CALL_RESULT { content: "rain" }     only for a tool
//   { step: "tool:c1#1", result: "text" }    the record. Any other step has its `value` in here
//
// `result` says whether the content of the result is the value itself ("text") or its JSON ("json"). The record also
// gets `attempt.cost`: the attempt's duration.
//
// This file builds that append, copies outcomes from an earlier run, and turns a record back into a value or an error.
// failed-step-outcome.js stores failures.
import { resultEvent, stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { decode, encode, typesKey } from "../value-codec.js";
import { errorOf } from "./failures.js";
/** @import { AppendQueue, Attempt, Finished, Metadata } from "../types.js" */

/**
 * @typedef {Object} Subject the step whose outcome is stored
 * @property {string} name
 * @property {Call} [call] is set for a tool
 * @property {Recall} [recall]
 * @property {boolean} [marksCutOff] the step executes a tool call without the mark of conversation/cut-off-calls.js
 * @property {boolean} [exact] whether the value also keeps the types that a framework needs
 * @property {Finished["notes"]} [notes] what the step adds to the run's terminal event, such as interrupts
 * @property {Finished["context"]} [context] what the step has changed in the context object of its framework
 *
 * @typedef {Object} Call a tool call
 * @property {string} id
 * @property {(value: unknown) => Metadata | undefined} [metadata] returns the metadata of its result
 * @property {object[]} [edit] the events that show how its approver has edited the arguments
 * @property {(record: Finished) => Finished} [hold] if set, the step publishes neither its value nor its exception.
 *   This gets its stored record, and returns it
 *
 * @typedef {(value: any, events: any[]) => any} Recall a step can leave out of its stored value what its emitted events
 *   contain anyway. On a later host, this function rebuilds the whole value from both
 */

/**
 * Stores the success of a step. It returns the value as a later host reads it.
 * @param {AppendQueue} appendQueue
 * @param {Subject} subject
 * @param {Attempt} attempt
 * @param {unknown} value
 */
export async function storeValue(appendQueue, { name, call, recall, exact, notes, context }, attempt, value) {
  if (!call || call.hold) {
    const { json, types } = encode(value, exact);
    // `recall` needs the emitted events on a later host, so the record says how many of them precede it.
    const emitted = recall && attempt.emitted > 0 ? attempt.emitted : undefined;
    /** @type {Finished} */
    const record = { step: name, value: JSON.parse(json), types, emitted, notes, context, ...attempt.cost };
    if (call) record.held = call.id;
    if (attempt.toolError !== undefined) record.toolError = attempt.toolError;
    await appendQueue.store(() => [...attempt.kept(), serializeEvent(stepRecord(record))]);
    call?.hold?.(record);
    return decode(record.value, types);
  }
  const result = resultEvent(call.id, value, call.metadata?.(value), exact);
  const isText = typeof value === "string";
  await appendQueue.store(() => [
    ...attempt.kept(),
    ...eventsEndingCall(call, result),
    serializeEvent(stepRecord({ step: name, result: isText ? "text" : "json", notes, context, ...attempt.cost })),
  ]);
  return isText ? value : decode(JSON.parse(result.content), result.metadata?.[typesKey]);
}

/**
 * Returns the events that end a tool call: those of an edit, if any, and the result.
 * @param {Call} call
 * @param {object} result
 */
export const eventsEndingCall = ({ edit = [] }, result) => [...edit, result].map((event) => serializeEvent(event));

/**
 * Copies the outcome that a step has had in an earlier run, which resumed the same interrupt and did not finish, into
 * this run. It stores no events and no token usage, because the earlier run has them already.
 * @param {AppendQueue} appendQueue
 * @param {object} startFields
 * @param {Finished} earlier
 * @returns {Promise<Finished>}
 */
export async function storeCopy(
  appendQueue,
  startFields,
  { step, value, types, error, cause, code, runId, interrupted, notes },
) {
  const record = {
    step,
    value,
    types,
    error,
    cause,
    code,
    runId,
    interrupted,
    notes: notes?.filter(({ usage }) => !usage),
  };
  const events = [appendQueue.startRecord(step, startFields), serializeEvent(stepRecord(record))];
  await appendQueue.store(() => events);
  return record;
}

/**
 * Returns the value of a record, or throws its failure.
 * @param {Finished} record
 * @param {Subject} subject
 * @returns {any}
 */
export function outcomeOf(record, subject) {
  if (record.interrupted || typeof record.error === "string") throw errorOf(record, subject);
  const { value = null, types, events = [] } = record;
  const { recall } = subject;
  const decoded = types ? decode(structuredClone(value), types) : value;
  return recall ? recall(decoded, events) : decoded;
}
