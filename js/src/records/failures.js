// When a step throws, its record stores the exception as JSON. A new host has only that JSON, and the agent must see
// the same failure there. So on every host, the agent gets an error that is built from the record. This file converts
// exceptions to records and back.
//
// It also tracks which step an error comes from (`blame`). If that error ends the agent, the field `by` of the failure
// names the step, and a retry of the run executes that step again.
import { hasCode } from "../errors.js";
import { interruptedResult, timeoutCode } from "../events.js";
import { StepFailed, StepInterrupted, cut, stackOf, textOf } from "../steps/errors.js";
import { publicText } from "../steps/public-error.js";
/** @import { Finished } from "../types.js" */

/**
 * @typedef {Object} Cause an exception, as all languages store it
 * @property {string} name
 * @property {string} message
 * @property {string | number} [code]
 * @property {number} [status]
 * @property {string} [refusal] the message, if runlog has rejected something as too large. Readers of the run may see
 *   it
 * @property {{ code: string, message: string }} [public] of the outermost PublicError that the exception is or wraps
 * @property {Record<string, unknown>} [members] its other properties that are numbers, booleans or short strings
 * @typedef {Pick<Finished, "error" | "stack" | "cause" | "code" | "runId" | "by">} Failure
 */

/**
 * For each error that comes from a failed step, the name of that step.
 * @type {WeakMap<object, string>}
 */
const blamedSteps = new WeakMap();
/**
 * For each error that was built from a stored cause, the `refusal` of that cause.
 * @type {WeakMap<object, string>}
 */
const refusals = new WeakMap();

/** The most steps that one failure names in `by`. */
const maxBlamed = 100;
/** The most errors that are searched inside one exception. */
const maxWrapped = 10_000;
const maxProperties = 32;
const maxPropertyChars = 2000;
/** The properties of an error that never go into `members`. */
const reservedProperties = ["name", "message", "stack", "cause", "code", "status"];
const builtInErrors = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError];

/**
 * Returns the fields of the record of a step whose function has thrown. If the function has only passed on the failure
 * of an inner step, the record gets the cause and the code of that failure.
 * @param {unknown} error
 * @returns {Failure}
 */
export function stepFailureOf(error) {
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
    cause: { ...causeOf(innermost), public: publicIn(error) },
    code,
    runId,
    by: blamedFor(error),
  };
}

/**
 * Returns the record of an agent that has thrown.
 * @param {unknown} error
 */
export function agentFailureOf(error) {
  const failed = wrappedIn(error).find((link) => link instanceof StepFailed);
  const publicPart = { public: publicIn(error) };
  // If a step has failed, the run that has called this agent gets the cause of that step.
  const cause = failed && { ...stepFailureOf(failed).cause, ...publicPart };
  return {
    failure: /** @type {Cause & { cause?: Cause }} */ ({
      ...causeOf(error),
      ...publicPart,
      stack: stackOf(error),
      cause,
    }),
    by: blamedFor(error),
  };
}

/**
 * Returns the code and the message of the outermost PublicError in an exception, also in a step or in a child.
 * @param {unknown} error
 * @returns {Cause["public"]}
 */
export function publicIn(error) {
  try {
    const found = wrappedIn(error)
      .map((link) => link?.[publicText] ?? (link instanceof StepFailed ? Object(link.cause)[publicText] : undefined))
      .find(Boolean);
    return found && { code: cut(found.code), message: cut(found.message) };
  } catch {
    return undefined; // a getter has thrown
  }
}

/**
 * Returns the `refusal` of an agent's exception, if it has one. It can also come from a step or a child.
 * @param {unknown} error
 */
export function refusalIn(error) {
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
  const what = code === timeoutCode ? "has timed out" : "was cut off";
  const explanation = interrupted ? `the step ${name} ${what}, and must not run again` : String(record.error);
  const fallbackCause = causeIn(explanation);
  if (interrupted && code === timeoutCode) Object.assign(fallbackCause, { name: "TimeoutError", code });
  const cause = standInFor(record.cause ?? fallbackCause, record.stack);

  const ErrorClass = interrupted ? StepInterrupted : StepFailed;
  const message = interrupted && call ? interruptedResult(code) : explanation;
  const error = new ErrorClass(message, { cause, code, runId });
  blame(cause, name);
  return blame(error, name);
}

/**
 * Makes an error from a stored cause. The agent gets it instead of the thrown error, whose class other hosts could not
 * restore.
 * @param {Cause} cause
 * @param {string} [stack]
 */
export function standInFor({ name = "Error", message, code, status, members, refusal, public: publicPart }, stack) {
  const ErrorClass = builtInErrors.find((type) => type.name === name) ?? Error;
  const error = new ErrorClass(message);
  Object.defineProperty(error, "name", { value: name, writable: true, configurable: true });
  error.stack = stack ?? String(error);
  if (refusal) refusals.set(error, refusal);
  if (publicPart) Object.defineProperty(error, publicText, { value: publicPart });
  Object.assign(error, members);
  if (code !== undefined) Object.assign(error, { code });
  if (status !== undefined) Object.assign(error, { status });
  return error;
}

/**
 * Parses a text such as "TypeError: x is null" into a cause. Records from older versions and from the cluster have only
 * such a text.
 * @param {string} text
 * @returns {Cause}
 */
export function causeIn(text) {
  const [, name = "Error", message = text] = /^([A-Z][\w.]*): (.*)$/s.exec(text) ?? [];
  return { name, message };
}

/**
 * Records that an error comes from a step, and returns the error.
 * @template T
 * @param {T} error
 * @param {string} name of the step
 */
export function blame(error, name) {
  if (typeof error === "object" && error !== null) blamedSteps.set(error, name);
  return error;
}

/**
 * Returns the steps whose failures are in an exception.
 * @param {unknown} error
 */
function blamedFor(error) {
  const names = new Set(wrappedIn(error).flatMap((link) => blamedSteps.get(link) ?? []));
  return names.size > 0 ? [...names].slice(0, maxBlamed) : undefined;
}

/**
 * Returns an exception and all errors that it wraps, outermost first. It does not look inside the failure of a step.
 * @param {any} error
 */
function wrappedIn(error) {
  const links = new Set([error]);
  try {
    for (const link of links) {
      if (blamedSteps.has(link)) continue;
      const wrapped = [
        link?.cause,
        link?.error,
        link?.suppressed,
        link?.reason,
        ...(Array.isArray(link?.errors) ? link.errors : []),
      ];
      for (const other of wrapped) if (typeof other === "object" && links.size < maxWrapped) links.add(other);
    }
  } catch {} // a getter has thrown
  return [...links];
}

/**
 * Returns the stored form of one exception, without those that it wraps.
 * @param {any} error
 * @returns {Cause}
 */
function causeOf(error) {
  try {
    const { name, message, code, status } = error ?? {};
    const properties = typeof error === "object" && error !== null ? Object.entries(error) : [];
    const members = properties.filter(
      ([key, value]) => !reservedProperties.includes(key) && isShort(key) && isShort(value),
    );
    return {
      name: cut(typeof name === "string" ? name : "Error"),
      message: cut(typeof message === "string" ? message : textOf(error)),
      code: storableCode(code),
      status: Number.isSafeInteger(status) ? status : undefined,
      refusal: hasCode(error, "too_large") ? cut(error.message) : refusals.get(error),
      members: members.length > 0 ? Object.fromEntries(members.slice(0, maxProperties)) : undefined,
    };
  } catch {
    return { name: "Error", message: "unknown error" };
  }
}

/** @param {any} code */
function storableCode(code) {
  if (typeof code === "string") return cut(code);
  return Number.isFinite(code) ? code : undefined;
}

/** @param {unknown} value */
const isShort = (value) =>
  typeof value === "string" ? value.length <= maxPropertyChars : typeof value === "boolean" || Number.isFinite(value);
