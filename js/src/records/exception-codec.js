// A step record stores an exception as JSON, in a form that the packages of all languages share: a `Cause`. This file
// converts one exception to that form, and builds an error from it again. It ignores the errors that an exception
// wraps.
import { hasCode } from "../errors.js";
import { cut, textOf } from "../steps/errors.js";
import { publicText } from "../steps/public-error.js";

/**
 * @typedef {Object} Cause an exception, as all languages store it
 * @property {string} name
 * @property {string} [className] that of a subclass of Error that sets no `name`. Statistics group failures by it
 * @property {string} message
 * @property {string | number} [code]
 * @property {number} [status]
 * @property {string} [refusal] the message, if runlog has rejected something as too large. Readers of the run may see
 *   it
 * @property {{ code: string, message: string }} [public] what readers of the run may see. It comes from the outermost
 *   PublicError that the exception is or wraps
 * @property {Record<string, unknown>} [members] its other properties that are numbers, booleans or short strings
 */

/**
 * For each error that was built from a stored cause, the `refusal` of that cause.
 * @type {WeakMap<object, string>}
 */
const tooLargeMessages = new WeakMap();

/**
 * The same for `className`.
 * @type {WeakMap<object, string>}
 */
const storedClassNames = new WeakMap();

const maxProperties = 32;
const maxPropertyChars = 2000;
/** The properties of an error that never go into `members`. */
const reservedProperties = ["name", "message", "stack", "cause", "code", "status"];
const builtInErrors = [TypeError, RangeError, SyntaxError, ReferenceError, URIError, EvalError];

/**
 * Returns the stored form of an exception. It does not throw, even if a getter does.
 * @param {any} error
 * @returns {Cause}
 */
export function causeOf(error) {
  try {
    const { name, message, code, status } = error ?? {};
    const members = storableProperties(error);
    const className = name === "Error" ? classNameOf(error) : undefined;
    return {
      name: cut(typeof name === "string" ? name : "Error"),
      ...(className && { className }),
      message: cut(typeof message === "string" ? message : textOf(error)),
      code: storableCode(code),
      status: Number.isSafeInteger(status) ? status : undefined,
      refusal: hasCode(error, "too_large") ? cut(error.message) : tooLargeMessages.get(error),
      members,
    };
  } catch {
    return { name: "Error", message: "unknown error" };
  }
}

/**
 * Makes an error from a stored cause. The agent gets it instead of the thrown error, whose class other hosts could not
 * restore.
 * @param {Cause} cause
 * @param {string} [stack]
 */
export function standInFor(cause, stack) {
  const { name = "Error", className, message, code, status, members, refusal, public: publicPart } = cause;
  const ErrorClass = builtInErrors.find((type) => type.name === name) ?? Error;
  const error = new ErrorClass(message);
  Object.defineProperty(error, "name", { value: name, writable: true, configurable: true });
  error.stack = stack ?? String(error);
  if (refusal) tooLargeMessages.set(error, refusal);
  if (className) storedClassNames.set(error, className);
  if (publicPart) Object.defineProperty(error, publicText, { value: publicPart });
  Object.assign(error, members);
  if (code !== undefined) Object.assign(error, { code });
  if (status !== undefined) Object.assign(error, { status });
  return error;
}

/**
 * Parses a text such as "TypeError: x is null" into a cause. Old failure records have no field `cause`, but only
 * such a text. So do those that the cluster writes.
 * @param {string} text
 * @returns {Cause}
 */
export function causeIn(text) {
  const [, name = "Error", message = text] = /^([A-Z][\w.]*): (.*)$/s.exec(text) ?? [];
  return { name, message };
}

/** @param {any} error */
function classNameOf(error) {
  const name = error.constructor?.name;
  return error instanceof Error && typeof name === "string" && name !== "Error"
    ? cut(name)
    : storedClassNames.get(error);
}

/** @param {unknown} error */
function storableProperties(error) {
  if (typeof error !== "object" || error === null) return undefined;
  const properties = Object.entries(error).filter(
    ([key, value]) => !reservedProperties.includes(key) && isShort(key) && isShort(value),
  );
  return properties.length > 0 ? Object.fromEntries(properties.slice(0, maxProperties)) : undefined;
}

/** @param {any} code */
function storableCode(code) {
  if (typeof code === "string") return cut(code);
  return Number.isFinite(code) ? code : undefined;
}

/** @param {unknown} value */
const isShort = (value) =>
  typeof value === "string" ? value.length <= maxPropertyChars : typeof value === "boolean" || Number.isFinite(value);
