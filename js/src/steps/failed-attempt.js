// An attempt of a step fails if its function throws or times out, or if its value cannot be stored. It then ends in one
// of four ways:
// - It is *cut off* without an outcome, because the host or a step around it has stopped.
// - The step is stored as interrupted, because it has timed out and must not be repeated.
// - A `retry` record stores the time of the next attempt.
// - The error is stored as the outcome of the step, and is thrown.
import { timeoutCode } from "../events.js";
import { errorOf } from "../records/failures.js";
import { storeCutOff, storeError, storeInterruption, storeRetry } from "../records/failed-step-outcome.js";
import { StepFailed, keepThrown, unstoredCode } from "./errors.js";
import { delayOf, triesAgain } from "./retry.js";
/** @import { AppendQueue, Clock, Finished, HeldRun, StepCall } from "../types.js" */
/** @import { AttemptState, End } from "./step-runner.js" */

/**
 * Ends an attempt that has stored no value.
 * @param {HeldRun} heldRun
 * @param {AppendQueue} appendQueue
 * @param {AttemptState} state
 * @param {unknown} error
 * @returns {Promise<End>}
 */
export async function endFailedAttempt(heldRun, appendQueue, state, error) {
  const { stepCall, attempt, innerScope, timeout } = state;
  // In two cases, the error is no failure of the step, and is not stored:
  // - The scope around the step was aborted.
  // - All steps of the run are halted, and the function has called inner steps. The error may be their rejection.
  if (stepCall.scope.signal.aborted || (stepCall.scope.isStopped && innerScope.hasSteps))
    return cutOff(heldRun, appendQueue, state);
  // The timeout has also aborted the inner steps. Let them end before this step's record is stored.
  if (timeout?.failure) await innerScope.stepsEnded();
  // After a timeout, the function may have had its effect. A step that must not be repeated is stored as interrupted.
  if (timeout?.failure && !stepCall.repeat) {
    const interruption = await storeInterruption(appendQueue, subjectOf(state), attempt, timeoutCode);
    return throwInTurn(stepCall, interruption, error);
  }
  if (await mayRetry(state, error)) return scheduleRetry(heldRun.clock, appendQueue, state, error);
  // If the function has returned, the error comes from storing its result.
  const code = innerScope.ended === "returned" ? unstoredCode : undefined;
  const record = await storeError(appendQueue, subjectOf(state), attempt, error, code);
  return throwInTurn(stepCall, record, error);
}

/**
 * Ends an attempt without an outcome, because the work around it has stopped.
 * @param {HeldRun} heldRun
 * @param {AppendQueue} appendQueue
 * @param {AttemptState} state
 * @returns {Promise<never>}
 */
async function cutOff(heldRun, appendQueue, { stepCall, attempt }) {
  // If this host keeps the run, no takeover will withdraw the attempt's text, so do it here.
  if (!heldRun.signal.aborted) await storeCutOff(appendQueue, attempt);
  throw stepCall.scope.stopReason;
}

/**
 * Stores a failed attempt that gets another one, after its inner steps have ended.
 * @param {Clock} clock
 * @param {AppendQueue} appendQueue
 * @param {AttemptState} state
 * @param {unknown} error
 */
async function scheduleRetry(clock, appendQueue, { stepCall, attempt, innerScope, timeout, failures }, error) {
  const until = clock.after(delayOf(/** @type {import("./retry.js").Retry} */ (stepCall.retry), failures + 1, error));
  // Inner steps of the failed attempt may still run. Start the timeout again, so that it limits the wait for them.
  timeout?.start();
  await innerScope.retract().finally(() => timeout?.stop());
  await storeRetry(appendQueue, attempt, { name: stepCall.name, until, clock: clock.stamp, error });
  return { retry: { until, hasSteps: innerScope.hasSteps } };
}

/**
 * Throws the failure that was just stored, after the results that were stored before it have reached the agent.
 * @param {StepCall} stepCall
 * @param {Finished} record
 * @param {unknown} thrown
 * @returns {Promise<never>}
 */
async function throwInTurn(stepCall, record, thrown) {
  await stepCall.scope.order.live();
  throw keepThrown(errorOf(record, stepCall), thrown);
}

/**
 * Returns what step-outcome.js needs to store the outcome of an attempt.
 * @param {AttemptState} state
 */
export const subjectOf = ({
  stepCall: { name, call, recall, exact, marksCutOff },
  innerScope: { notes },
  context,
}) => ({
  name,
  call,
  recall,
  exact,
  marksCutOff,
  context,
  notes: notes.length > 0 ? notes : undefined,
});

/**
 * Reports whether a failed attempt gets another one. It gets none in these cases, whatever the option `retry` says:
 * - The function has returned, but its value cannot be stored. It has had its effect already.
 * - That has happened to an inner step. A retry would only get the same failure again.
 * - The attempt has raised an interrupt.
 * @param {AttemptState} state
 * @param {unknown} error
 */
const mayRetry = ({ stepCall: { retry }, innerScope, failures }, error) =>
  retry !== undefined &&
  innerScope.ended === "failed" &&
  !(error instanceof StepFailed && error.code === unstoredCode) &&
  !innerScope.notes.some(({ interrupt }) => interrupt) &&
  triesAgain(retry, failures + 1, error);
