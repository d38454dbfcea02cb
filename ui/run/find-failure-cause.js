// Finds the cause of a failed run in its steps.

/** @import { Failure, Step, StepsResponse } from "../types.d.ts" */

/** @typedef {Failure & {step?: Step, outer?: string}} Cause */

/**
 * Why a run has failed. `failure` is the exception with which the agent has ended. There are three cases:
 *   - The agent did not catch the error of a step. The cause is that error. If the step and the agent have different
 *     stacks, `outer` is that of the agent.
 *   - The agent threw its own exception. The cause is that exception, with the step whose error it quotes, if any.
 *   - The run has no record with an exception, as in old data. The cause is the error of the last step.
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
