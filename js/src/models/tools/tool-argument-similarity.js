// Compares the arguments with which a library invokes a tool to those in the model's tool calls. They need not be
// equal, because the schema of a tool can add, drop and change fields. So the measure is the number of equal scalar
// values:
// `{ city: "Rome", days: 2 }` and `{ city: "Rome", days: "2", unit: "C" }` have one.
import { canonicalJson, tryParseJson } from "../../json.js";

/**
 * Returns the calls whose arguments are most like those of an invocation.
 * @template {{ args: unknown }} T
 * @param {unknown} given the arguments of the invocation
 * @param {T[]} calls
 */
export function closestCalls(given, calls) {
  const args = parseArguments(given);
  const scores = calls.map((call) =>
    canonicalJson(call.args) === canonicalJson(args) ? Infinity : countEqualValues(call.args, args),
  );
  return calls.filter((_, index) => scores[index] === Math.max(...scores));
}

/**
 * Reports whether an invocation has each argument value of a call. It may have more.
 * @param {unknown} given the arguments of the invocation
 * @param {{ args: unknown }} call
 */
export const hasAllValuesOf = (given, { args }) => countEqualValues(args, parseArguments(given)) === countValues(args);

/**
 * Reports whether an invocation has what an edit has replaced. A single field that the edit lacks does not show that,
 * because the tool's schema can have a default for it.
 * @param {unknown} given the arguments of the invocation
 * @param {unknown} original
 * @param {unknown} edited
 */
export function ignoresEdit(given, original, edited) {
  const call = { args: original };
  if (hasAllValuesOf(given, call) && !hasAllValuesOf(edited, call)) return true;
  return keepsChangedValue(parseArguments(given), original, parseArguments(edited));
}

/**
 * Reports whether a value is the original one in some place where an edit has another.
 * @param {any} value
 * @param {any} original
 * @param {any} edited
 * @returns {boolean}
 */
function keepsChangedValue(value, original, edited) {
  if (typeof edited === "object" && edited !== null)
    return Object.keys(edited).some((name) => keepsChangedValue(value?.[name], original?.[name], edited[name]));
  // A schema can convert between 5 and "5", and between null and an absent field.
  const textOf = (/** @type {unknown} */ one) => (typeof one === "string" ? one : canonicalJson(one ?? null));
  return textOf(edited) !== textOf(original) && textOf(value) === textOf(original);
}

/** @param {unknown} args */
export const hasValues = (args) => countValues(args) > 0;

/**
 * Parses the arguments if a library passes them as JSON text.
 * @param {unknown} given
 */
export const parseArguments = (given) => (typeof given === "string" ? (tryParseJson(given) ?? given) : given);

/**
 * Counts the scalar values in arguments.
 * @param {unknown} args
 */
const countValues = (args) => countEqualValues(args, args);

/**
 * Counts the scalar values that are equal and have the same path.
 * @param {any} a
 * @param {any} b
 * @returns {number}
 */
function countEqualValues(a, b) {
  if (typeof a !== "object" || a === null) return Number(a === b);
  return Object.keys(a).reduce((total, name) => total + countEqualValues(a[name], b?.[name]), 0);
}
