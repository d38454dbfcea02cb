// Checks the values of options before they are sent. JSON turns NaN and an invalid Date into null, so the cluster would
// not see these mistakes.
import { checkOptions } from "./option-checks.js";
/** @import { AskOptions, Priority } from "../types.js" */

/**
 * Throws unless an option is absent, or is a text that is not empty.
 * @param {string} option
 * @param {unknown} value
 */
export function checkName(option, value) {
  if (value !== undefined && (typeof value !== "string" || value === ""))
    throw optionError(option, "a string that is not empty", value);
}

/**
 * Throws unless an option is a whole number from 1 on.
 * @param {string} option
 * @param {unknown} value
 */
export function checkCount(option, value) {
  if (!Number.isSafeInteger(value) || Number(value) < 1)
    throw optionError(option, "a whole number that is 1 or more", value);
}

/**
 * Throws unless an option is a number of milliseconds. Infinity is one.
 * @param {string} option
 * @param {unknown} value
 */
export function checkDuration(option, value) {
  if (typeof value !== "number" || !(value >= 0))
    throw optionError(option, "a number of milliseconds that is 0 or more", value);
}

/** The longest timeout that the cluster and all packages take: 400 days. */
const longestTimeoutMs = 400 * 86_400_000;

/**
 * Returns a timeout in whole milliseconds. `null` means absent.
 * @param {string} option
 * @param {unknown} value
 */
export function timeoutOf(option, value) {
  if (value === undefined || value === null) return undefined;
  if (typeof value !== "number" || !(value >= 1 && value <= longestTimeoutMs))
    throw optionError(option, "a number of milliseconds from 1 to that of 400 days", value);
  return Math.ceil(value);
}

/**
 * Returns `retainMs` as the cluster expects it, with -1 for "forever". JSON would turn a number that is not finite into
 * `null`.
 * @param {number | null | undefined} value
 */
export function retentionOf(value) {
  if (value === Infinity) return -1;
  if (typeof value === "number" && !Number.isFinite(value))
    throw optionError("retainMs", "a number of milliseconds, or Infinity for ever", value);
  return value;
}

/** A moment in 1985. The cluster rejects a smaller time, which is probably a duration, or counts seconds. */
const earliestMs = 5e11;

/**
 * Returns the milliseconds since 1970. A Date is certainly meant as a time, even one before `earliestMs`. Such a Date
 * becomes 0, which the cluster accepts.
 * @param {Date} date
 */
export const timeOfDate = (date) => (date.getTime() < earliestMs ? 0 : date.getTime());

/** @param {AskOptions["limit"]} limit */
export function limitOf(limit) {
  if (limit === undefined) return undefined;
  if (typeof limit !== "object") throw optionError("limit", "an object with key and max", limit);
  checkOptions("limit", limit);
  // The key is required. `checkName` accepts undefined, but not null.
  checkName("limit.key", limit.key ?? null);
  checkCount("limit.max", limit.max);
  return { key: limit.key, max: limit.max };
}

/**
 * Returns true for an option that is on, and nothing for one that is off or absent.
 * @param {string} option
 * @param {unknown} value
 */
export function flagOf(option, value) {
  if (typeof (value ?? false) !== "boolean") throw optionError(option, "true or false", value);
  return value ? true : undefined;
}

/**
 * Throws unless the option `onTakeover` has one of its values. `null` means absent.
 * @param {unknown} value
 */
export function checkTakeover(value) {
  if ((value ?? "replay") !== "replay" && value !== "continue")
    throw optionError("onTakeover", '"replay" or "continue"', value);
}

/**
 * Returns a priority. `null` means absent.
 * @param {Priority | null | undefined} priority
 */
export function priorityOf(priority) {
  if (!["high", "normal", "low"].includes(priority ?? "normal"))
    throw optionError("priority", '"high", "normal" or "low"', priority);
  return priority ?? undefined;
}

/**
 * Returns the error for an option with an invalid value.
 * @param {string} option
 * @param {string} expected
 * @param {unknown} value
 */
export function optionError(option, expected, value) {
  const text =
    typeof value === "string" || Array.isArray(value) || value?.constructor === Object
      ? JSON.stringify(value)
      : String(value);
  return new TypeError(`runlog: ${option} must be ${expected}, not ${text}`);
}
