// A step record stores an exception as JSON. Every host makes the same error from that JSON, so the agent sees the same
// failure after a takeover. This file converts in both directions.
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
 * @property {string} [refusal] a text of runlog itself, so readers may see it
 * @property {{ code: string, message: string }} [public] of the outermost PublicError that it is or wraps
 * @property {Record<string, unknown>} [members] its other properties that are numbers, booleans or short texts
 * @typedef {Pick<Finished, "error" | "stack" | "cause" | "code" | "runId" | "by">} Failure
 */

/**
 * The step that an error stands for.
 * @type {WeakMap<object, string>}
 */
const blamedSteps = new WeakMap();
/**
 * The `refusal` of the cause that an error stands for.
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
 * Returns the fields of the record of a step whose function has thrown. If that is the failure of an inner step,
 * they repeat it.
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
  const cause = failed && { ...stepFailureOf(failed).cause, ...publicPart }; // a caller gets `cause` if there is one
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
 * Returns the text with which runlog itself has made an agent fail, also in a step or in a child.
 * @param {unknown} error
 */
export function refusalIn(error) {
  const { failure } = agentFailureOf(error);
  return (failure.cause ?? failure).refusal;
}

/**
 * Returns what a step throws that has failed or was interrupted.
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
 * Returns the cause of a record that has only a text. Older versions and the cluster write such records.
 * @param {string} text
 * @returns {Cause}
 */
export function causeIn(text) {
  const [, name = "Error", message = text] = /^([A-Z][\w.]*): (.*)$/s.exec(text) ?? [];
  return { name, message };
}

/**
 * Says that an error stands for the failure of a step. If it ends the agent, a retry of the run tries that step again.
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
 * Returns an exception and all that it wraps, but nothing inside the failure of a step.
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
