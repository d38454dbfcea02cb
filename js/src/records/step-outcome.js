// When an attempt of a step ends, one append stores its step record together with the events for readers: the END of
// its messages, the events that it has emitted, and the TOOL_CALL_RESULT of a tool. After a failure, the append
// withdraws the streamed messages and omits the emitted events, and a tool gets its error as its result. So a crash
// never separates a record from its events.
//
// This file builds that append for each kind of outcome, and turns a record back into a value or an error.
//
// `outbox.store(events)` writes one append through the run's queue. An `Attempt` (attempt.js) supplies its parts:
// `kept()` returns the events of a success, and `withdrawn()` those of a failure. `cost` has the attempt's duration and
// tokens, and `mark` names the attachments in the prompt of a failed model call.
import { interruptedResult, resultEvent, stepRecord } from "../events.js";
import { isRefusedEvent } from "../lease/held-run-errors.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { stackOf, textOf } from "../steps/errors.js";
import { decode, encode, typesKey } from "../value-codec.js";
import { errorOf, stepFailureOf } from "./failures.js";
/** @import { Attempt, Finished, Metadata, Outbox } from "../types.js" */

/**
 * @typedef {{ id: string, metadata?: (value: unknown) => Metadata | undefined, edit?: object[] }} Call a tool call.
 *   If its approver has edited the arguments, `edit` has the events that show this. They are stored with the result
 * @typedef {(value: any, events: any[]) => any} Recall a step can leave out of its stored value what its emitted events
 *   contain anyway. On a later host, this function rebuilds the whole value from both
 * @typedef {{ name: string, call?: Call, recall?: Recall, exact?: boolean } & Pick<Finished, "notes" | "context">}
 *   Subject the step whose outcome is stored. A tool has a `call`. With `exact`, its value also keeps the types that a
 *   framework needs. `notes` are what the step adds to the run's terminal event, such as interrupts. `context` is what
 *   it has changed in the context object of its framework
 */

/**
 * Stores the success of a step. It returns the value as a later host reads it.
 * @param {Outbox} outbox
 * @param {Subject} subject
 * @param {Attempt} attempt
 * @param {unknown} value
 */
export async function storeValue(outbox, { name, call, recall, exact, notes, context }, attempt, value) {
  if (!call) {
    const { json, types } = encode(value, exact, `the result of the step ${name}`);
    // `recall` needs the emitted events on a later host, so the record says how many of them precede it.
    const emitted = (recall && attempt.emitted) || undefined;
    const record = { step: name, value: JSON.parse(json), types, emitted, notes, context, ...attempt.cost };
    await outbox.store(() => [...attempt.kept(), serializeEvent(stepRecord(record))]);
    return decode(record.value, types);
  }
  // A tool's value is stored only in its TOOL_CALL_RESULT. The record just says whether that is "text" or "json".
  const result = resultEvent(call.id, value, call.metadata?.(value), exact);
  const isText = typeof value === "string";
  await outbox.store(() => [
    ...attempt.kept(),
    ...withEdit(call, result),
    serializeEvent(stepRecord({ step: name, result: isText ? "text" : "json", notes, context, ...attempt.cost })),
  ]);
  return isText ? value : decode(JSON.parse(result.content), result.metadata?.[typesKey]);
}

/**
 * Returns the events that end a tool call: those of an edit, if any, and the result.
 * @param {Call} call
 * @param {object} result
 */
const withEdit = ({ edit = [] }, result) => [...edit, result].map((event) => serializeEvent(event));

/**
 * Stores the failure of a step.
 * @param {Outbox} outbox
 * @param {Subject} subject
 * @param {Attempt | undefined} attempt
 * @param {unknown} error
 * @param {string} [code] a reason for the failure other than an exception, such as a timeout. By default, the record
 *   gets the code of a failed inner step
 */
export function storeError(outbox, { name, call, notes, context }, attempt, error, code) {
  const text = isRefusedEvent(error) ? `${error.code}: ${error.message}` : textOf(error);
  const result = call && withEdit(call, resultEvent(call.id, text, { failed: true }));
  const failure = { step: name, ...stepFailureOf(error), ...(code && { code }), error: text };
  return storeFailure(outbox, { ...failure, notes, context, ...attempt?.mark, ...attempt?.cost }, result, attempt);
}

/**
 * Stores the failure of an attempt that is not the last one.
 * @param {Outbox} outbox
 * @param {Attempt} attempt
 * @param {{ name: string, until: number, clock?: import("../lease/clock.js").Stamp, error: unknown }} failure
 */
export function storeRetry(outbox, attempt, { name, until, clock, error }) {
  return outbox.store(() => [
    ...attempt.withdrawn(),
    serializeEvent(
      stepRecord({ retry: name, until, clock, error: textOf(error), stack: stackOf(error), ...attempt.cost }),
    ),
  ]);
}

/**
 * Stores that a step was cut off or has timed out, and does not run again.
 * @param {Outbox} outbox
 * @param {Subject} subject
 * @param {Attempt} [attempt] that has timed out
 * @param {string} [code]
 */
export function storeInterruption(outbox, { name, call, notes, context }, attempt, code) {
  const result = call && withEdit(call, resultEvent(call.id, interruptedResult(code), { interrupted: true }));
  return storeFailure(
    outbox,
    { step: name, interrupted: true, code, notes, context, ...attempt?.cost },
    result,
    attempt,
  );
}

/**
 * Ends an attempt that was stopped without an outcome: withdraws its text, and stores its token usage.
 * @param {Outbox} outbox
 * @param {Attempt} attempt
 */
export async function storeCutOff(outbox, attempt) {
  // Wait for the queued appends, because only a message whose START is in the log gets a withdrawal.
  await outbox.drained();
  const { usage } = attempt.cost;
  const events = [...attempt.withdrawn(), ...(usage ? [serializeEvent(stepRecord({ usage }))] : [])];
  if (events.length > 0) await outbox.store(() => events);
}

/**
 * Copies the outcome that a step has had in an earlier run, which resumed the same interrupt and did not finish, into
 * this run. It stores no events and no token usage, because the earlier run has them already.
 * @param {Outbox} outbox
 * @param {object} begin the fields of the start record
 * @param {Finished} earlier
 * @returns {Promise<Finished>}
 */
export async function storeCopy(outbox, begin, { step, value, types, error, cause, code, runId, interrupted, notes }) {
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
  const events = [outbox.beginEvent(step, begin), serializeEvent(stepRecord(record))];
  await outbox.store(() => events);
  return record;
}

/**
 * Appends the record of a failure. If the log rejects the append of a tool, it tries again without the tool's result.
 * @param {Outbox} outbox
 * @param {Finished} record
 * @param {string[] | undefined} result the events that end the call of a tool
 * @param {Attempt} [attempt]
 * @returns {Promise<Finished>}
 */
async function storeFailure(outbox, record, result, attempt) {
  try {
    await outbox.store(() => [...(attempt?.withdrawn() ?? []), ...(result ?? []), serializeEvent(stepRecord(record))]);
    return record;
  } catch (error) {
    if (!result || !isRefusedEvent(error)) throw error;
    return storeFailure(outbox, record, undefined, attempt); // for example, the call has a result already
  }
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
