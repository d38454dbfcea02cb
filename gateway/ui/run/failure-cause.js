// Puts the exception of a failed run together with the step that the node names for it.

/** @import { Failure, Step, StepsResponse } from "../types.d.ts" */

/**
 * @typedef {Failure & {failedStep?: Step, outer?: string}} Cause `failedStep` is the one with the name `step`, unless
 *   it belongs to an earlier run or is left out
 */

/**
 * Why a run has failed. If the agent has only passed on the error of a step, the cause is that error, with the stack of
 * the step. `outer` is then the stack of the agent, if it differs.
 * @param {StepsResponse} response
 * @returns {Cause | undefined}
 */
export function causeOf({ steps, failure }) {
  if (!failure) return undefined;
  const failedStep = steps.find(({ name }) => name === failure.step);
  if (failedStep?.error !== failure.message) return { ...failure, failedStep };
  const stack = failedStep.stack ?? failure.stack;
  return { ...failure, name: undefined, failedStep, stack, outer: failure.stack === stack ? undefined : failure.stack };
}

/**
 * An exception in one text.
 * @param {Failure} failure
 */
export const headline = ({ name, message }) =>
  name && name !== "Error" && message ? `${name}: ${message}` : message || name || "";
