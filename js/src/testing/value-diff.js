// A failed crash test says how two JSON values differ. This file finds the difference, and prints values briefly.
import { isDeepStrictEqual } from "node:util";

/** A longer value is cut in a message. */
const maxChars = 300;

/**
 * Returns the path of the first field in which two JSON values differ, and both its values.
 * @param {any} got
 * @param {any} wanted
 * @returns {{ path: string, got: unknown, wanted: unknown } | undefined}
 */
export function firstDifference(got, wanted, path = "") {
  if (isDeepStrictEqual(got, wanted)) return undefined;
  const areAlike =
    [got, wanted].every((value) => typeof value === "object" && value !== null) &&
    Array.isArray(got) === Array.isArray(wanted);
  if (!areAlike) return { path, got, wanted };
  const name = Object.keys({ ...wanted, ...got }).find((name) => !isDeepStrictEqual(got[name], wanted[name]));
  if (name === undefined) return { path, got, wanted };
  return firstDifference(got[name], wanted[name], path + (Array.isArray(got) ? `[${name}]` : `.${name}`));
}

/**
 * Returns `values` without `others`. Each of the others removes only one equal value.
 * @template T
 * @param {T[]} values
 * @param {T[]} others
 */
export function without(values, others) {
  const left = [...others];
  return values.filter((value) => {
    const at = left.findIndex((other) => isDeepStrictEqual(value, other));
    if (at >= 0) left.splice(at, 1);
    return at < 0;
  });
}

/**
 * Keeps both ends of a text, because texts often differ at their end.
 * @param {string} text
 */
export const cut = (text) =>
  text.length > maxChars ? `${text.slice(0, maxChars / 2)}…${text.slice(-maxChars / 2)}` : text;

/** @param {unknown} value */
export const printed = (value) => cut(JSON.stringify(value) ?? "undefined");
