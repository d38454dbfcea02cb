// Stores the end of an attempt that has no value. If the tool "charge" throws after it has streamed a text, one append
// has the withdrawal of that text, a TOOL_CALL_RESULT with a fixed text, and the record { step: "tool:c1#1", error }.
// The events that the attempt has emitted are dropped.
//
// A record also gets the attempt's `cost`, which is its duration. After an error, it gets its `mark`, too,
// which names the attachments in the prompt of a failed model call.
import { cutOffMetadata } from "../conversation/cut-off-calls.js";
import { interruptedResult, resultEvent, stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { isRefusedEvent } from "../lease/held-run-errors.js";
import { stackOf, textOf } from "../steps/errors.js";
import { shownTextOf } from "./failed-tool-results.js";
import { stepFailureOf } from "./failures.js";
import { eventsEndingCall } from "./step-outcome.js";
/** @import { AppendQueue, Attempt, Finished } from "../types.js" */
/** @import { Subject } from "./step-outcome.js" */

/**
 * Stores the failure of a step.
 * @param {AppendQueue} appendQueue
 * @param {Subject} subject the step. Only a tool has a `call`. `notes` is what the step adds to the run's terminal
 *   event, and `context` what it has changed in the context object of its framework
 * @param {Attempt | undefined} attempt
 * @param {unknown} error
 * @param {string} [code] a reason for the failure other than an exception, such as a timeout. By default, the record
 *   gets the code of a failed inner step
 */
export async function storeError(appendQueue, { name, call, notes, context }, attempt, error, code) {
  const text = isRefusedEvent(error) ? `${error.code}: ${error.message}` : textOf(error);
  const failure = { step: name, ...stepFailureOf(error), ...(code && { code }), error: text };
  const record = { ...failure, notes, context, ...attempt?.mark, ...attempt?.cost };
  if (!call) return storeFailure(appendQueue, record, undefined, attempt);
  if (call.hold) return call.hold(await storeFailure(appendQueue, { ...record, held: call.id }, undefined, attempt));
  const shownText = code || isRefusedEvent(error) ? text : shownTextOf(error);
  const result = eventsEndingCall(call, resultEvent(call.id, shownText, { failed: true }));
  return storeFailure(appendQueue, record, result, attempt);
}

/**
 * Stores the failure of an attempt that is not the last one. `until` is the time of the next attempt, and `clock` lets
 * another host convert that time to its own clock.
 * @param {AppendQueue} appendQueue
 * @param {Attempt} attempt
 * @param {{ name: string, until: number, clock?: import("../lease/clock.js").Stamp, error: unknown }} failure
 */
export function storeRetry(appendQueue, attempt, { name, until, clock, error }) {
  return appendQueue.store(() => [
    ...attempt.withdrawn(),
    serializeEvent(
      stepRecord({ retry: name, until, clock, error: textOf(error), stack: stackOf(error), ...attempt.cost }),
    ),
  ]);
}

/**
 * Stores that a step was cut off or has timed out, and does not run again.
 * @param {AppendQueue} appendQueue
 * @param {Subject} subject
 * @param {Attempt} [attempt] that has timed out
 * @param {string} [code]
 */
export function storeInterruption(appendQueue, { name, call, notes, context, marksCutOff }, attempt, code) {
  const metadata = cutOffMetadata(marksCutOff);
  const result = call && eventsEndingCall(call, resultEvent(call.id, interruptedResult(code), metadata));
  return storeFailure(
    appendQueue,
    { step: name, interrupted: true, code, warns: marksCutOff || undefined, notes, context, ...attempt?.cost },
    result,
    attempt,
  );
}

/**
 * Ends an attempt that was stopped without an outcome, and withdraws its text.
 * @param {AppendQueue} appendQueue
 * @param {Attempt} attempt
 */
export async function storeCutOff(appendQueue, attempt) {
  // Wait for the queued appends, because only a message whose START is in the log gets a withdrawal.
  await appendQueue.drained();
  const events = attempt.withdrawn();
  if (events.length > 0) await appendQueue.store(() => events);
}

/**
 * Appends the record of a failure. If the log rejects the append of a tool, it tries again without the tool's result.
 * @param {AppendQueue} appendQueue
 * @param {Finished} record
 * @param {string[] | undefined} result the events that end the call of a tool
 * @param {Attempt} [attempt]
 * @returns {Promise<Finished>}
 */
async function storeFailure(appendQueue, record, result, attempt) {
  try {
    // The queue calls this function when the earlier events are in the log, so that their messages can be withdrawn.
    await appendQueue.store(() => [
      ...(attempt?.withdrawn() ?? []),
      ...(result ?? []),
      serializeEvent(stepRecord(record)),
    ]);
    return record;
  } catch (error) {
    if (!result || !isRefusedEvent(error)) throw error;
    return storeFailure(appendQueue, record, undefined, attempt); // for example, the call has a result already
  }
}
