// Finds the cause of a failed run in its steps.

/** @import { Failure, Step, StepsResponse } from "../types.d.ts" */

/** @typedef {Failure & {step?: Step, outer?: string}} Cause */

/**
 * Why a run has failed: the agent's exception, and the step that it came from. If the agent has only let the error of a
 * step pass, the cause is that error, and `outer` is the agent's stack. Older packages store no exception. Then the
 * cause is the error of the last step.
 * @param {StepsResponse} response
 * @returns {Cause | undefined}
 */
export function causeOf({ steps, failure }) {
  const step = failingStep(steps, failure);
  if (!step?.error) return failure;
  if (failure && failure.message !== step.error) return { ...failure, step };
  return {
    message: step.error,
    step,
    stack: step.stack ?? failure?.stack,
    outer: step.stack && failure?.stack !== step.stack ? failure?.stack : undefined,
  };
}

/**
 * Returns the last failed step whose error is part of the agent's exception. Without an exception, it is a failed step
 * after which no other step began.
 * @param {Step[]} steps
 * @param {Failure | undefined} failure
 */
function failingStep(steps, failure) {
  return steps.findLast((step) => {
    if (!step.error || (step.status !== "failed" && step.status !== "interrupted")) return false;
    if (failure) return `${failure.message}\n${failure.stack}`.includes(step.error);
    return !steps.some((later) => later.startedAt > (step.endedAt ?? Infinity));
  });
}

/**
 * An exception in one text.
 * @param {Failure} failure
 */
export const headline = ({ name, message }) =>
  name && name !== "Error" && message ? `${name}: ${message}` : message || name || "";
