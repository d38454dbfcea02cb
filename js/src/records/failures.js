// When a step throws, its record stores the exception as JSON. A new host has only that JSON, and the agent must see
// the same failure there. So on every host, the agent gets an error that is built from the record. This file builds the
// records of a failed step and of a failed agent, and the error that the agent gets for a failed step.
import { interruptedResult, timeoutCode } from "../events.js";
import { StepFailed, StepInterrupted, cut, stackOf, textOf } from "../steps/errors.js";
import { publicText } from "../steps/public-error.js";
import { blame, blamedFor, wrappedIn } from "./error-origins.js";
import { causeIn, causeOf, standInFor } from "./exception-codec.js";
/** @import { Cause } from "./exception-codec.js" */
/** @import { Finished } from "../types.js" */

/**
 * @typedef {Pick<Finished, "error" | "stack" | "cause" | "code" | "runId" | "by">} Failure a part of a failed step's
 *   record. `error` is the text of the exception, and `cause` the exception as JSON. `code` is a reason such as a
 *   timeout, and `runId` names a child that has not completed. `by` names the steps whose failures have caused this
 *   one, so that a retry of the run executes them again
 */

/**
 * Returns the fields of the record of a step whose function has thrown. If the function has only passed on the failure
 * of an inner step, the record gets the cause and the code of that failure.
 * @param {unknown} error
 * @returns {Failure}
 */
export function stepFailureOf(error) {
  // Each enclosing step has wrapped the original exception in a StepFailed. Unwrap it. The set also ends a cycle.
  const wrappers = new Set();
  let innermost = error;
  while (innermost instanceof StepFailed && innermost.cause !== undefined && !wrappers.has(innermost)) {
    wrappers.add(innermost);
    innermost = innermost.cause;
  }
  const { code, runId } = [...wrappers].find((wrapper) => wrapper.code ?? wrapper.runId) ?? {};
  return {
    error: textOf(error),
    stack: stackOf(error),
    cause: { ...causeOf(innermost), public: publicErrorIn(error) },
    code,
    runId,
    by: blamedFor(error),
  };
}

/**
 * Returns the record of an agent that has thrown. An empty `by` says that the exception comes from no step.
 * @param {unknown} error
 * @param {boolean} [hasUntracedFailure] a library may have made the exception of a step's failure, and left no trace of
 *   that. The record then lacks `by`, unless it can name a step
 */
export function agentFailureOf(error, hasUntracedFailure = false) {
  const failed = wrappedIn(error).find((wrapped) => wrapped instanceof StepFailed);
  const publicPart = { public: publicErrorIn(error) };
  // If a step has failed, the run that has called this agent gets the cause of that step.
  const cause = failed && { ...stepFailureOf(failed).cause, ...publicPart };
  return {
    failure: /** @type {Cause & { cause?: Cause }} */ ({
      ...causeOf(error),
      ...publicPart,
      stack: stackOf(error),
      cause,
    }),
    by: blamedFor(error) ?? (hasUntracedFailure ? undefined : []),
  };
}

/**
 * Returns the code and the message of the outermost PublicError in an exception, also in a step or in a child.
 * @param {unknown} error
 * @returns {Cause["public"]}
 */
export function publicErrorIn(error) {
  try {
    const found = wrappedIn(error).map(publicTextOf).find(Boolean);
    return found && { code: cut(found.code), message: cut(found.message) };
  } catch {
    return undefined; // a getter has thrown
  }
}

/** @param {any} error */
function publicTextOf(error) {
  const ownText = error?.[publicText];
  if (error instanceof StepFailed) return ownText ?? Object(error.cause)[publicText];
  return ownText;
}

/**
 * Returns the `refusal` of an agent's exception: the message with which runlog has rejected something as too large.
 * Readers of the run may see it. It can also come from a step or a child. Other exceptions have none.
 * @param {unknown} error
 */
export function tooLargeMessageIn(error) {
  const { failure } = agentFailureOf(error);
  return (failure.cause ?? failure).refusal;
}

/**
 * Returns the error that the agent gets for a failed or interrupted step. `call` is set if the step is a tool.
 * @param {Finished} record
 * @param {{ name: string, call?: unknown }} step
 */
export function errorOf(record, { name, call }) {
  const { interrupted, code, runId } = record;
  const explanation = interrupted ? interruptionText(name, code) : String(record.error);
  const fallbackCause = causeIn(explanation);
  if (interrupted && code === timeoutCode) Object.assign(fallbackCause, { name: "TimeoutError", code });
  // Other hosts could not restore the class of the thrown error, so all hosts use a stand-in with its stored fields.
  const cause = standInFor(record.cause ?? fallbackCause, record.stack);

  const ErrorClass = interrupted ? StepInterrupted : StepFailed;
  const message = interrupted && call ? interruptedResult(code) : explanation;
  const error = new ErrorClass(message, { cause, code, runId });
  // `blame` records that an error comes from this step. If the agent throws it on, `blamedFor` finds the step for `by`.
  blame(cause, name);
  return blame(error, name);
}

/**
 * @param {string} name of the step
 * @param {string | undefined} code
 */
function interruptionText(name, code) {
  const what = code === timeoutCode ? "has timed out" : "was cut off";
  return `the step ${name} ${what}, and must not run again`;
}
