// The value of a model call repeats texts of its events, such as signatures and arguments. An append has room for only
// one large event. So the value can refer to a text of an event instead of a copy.

/** The only field of a reference. It has the path of the text in the list of the step's events. */
const reference = "runlog.textAt";

/**
 * The only field of a value with references. Earlier versions of this package fail on it. They would take a reference
 * for the text.
 */
const wrapper = "runlog.shared";

export const longText = 16_000;

/** What all events of an append except the largest may have together. */
const maxOtherBytes = 1 << 20;

/** More than a record has beside its value. */
const recordBytes = 8000;

/**
 * Reports whether the append of a step can be too large. Other values stay whole, because earlier versions of
 * this package cannot read references.
 * @param {unknown} value
 * @param {string[]} events
 */
export function needsSharing(value, events) {
  if (!events.some(({ length }) => length > longText)) return false;
  const bytesOf = (/** @type {string | undefined} */ json) => new TextEncoder().encode(json).length;
  const sizes = [bytesOf(JSON.stringify(value)) + recordBytes, ...events.map(bytesOf)];
  const withoutLargest = sizes.sort((a, b) => b - a).slice(1);
  return withoutLargest.reduce((sum, size) => sum + size) > maxOtherBytes;
}

/**
 * Returns a value in which references replace the long texts that the events have, too.
 * @param {unknown} value
 * @param {unknown[]} events
 * @returns {any}
 */
export function withReferences(value, events) {
  /** @type {Map<unknown, Array<string | number>>} */
  const paths = new Map();
  mapped(events, (part, path) => {
    if (typeof part === "string" && part.length > longText) paths.set(part, path);
  });
  return { [wrapper]: mapped(value, (part) => paths.has(part) && { [reference]: paths.get(part) }) };
}

/**
 * Returns a value in which long texts can still be references.
 * @param {any} value
 */
export const unwrapped = (value) => value?.[wrapper] ?? value;

/**
 * Returns the value that `withReferences` has got.
 * @param {any} value
 * @param {any[]} events
 */
export const withTexts = (value, events) =>
  mapped(unwrapped(value), (part) => {
    const path = part?.[reference];
    if (!Array.isArray(path)) return undefined;
    const text = path.reduce((/** @type {any} */ parent, /** @type {string} */ key) => parent?.[key], events);
    return typeof text === "string" ? text : undefined;
  });

/**
 * Copies plain data, and replaces the parts for which a function returns something.
 * @param {any} value
 * @param {(part: any, path: Array<string | number>) => unknown} replacement
 * @param {Array<string | number>} [path]
 * @returns {any}
 */
function mapped(value, replacement, path = []) {
  const replaced = replacement(value, path);
  if (replaced) return replaced;
  if (Array.isArray(value)) return value.map((part, i) => mapped(part, replacement, [...path, i]));
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, part]) => [key, mapped(part, replacement, [...path, key])]),
  );
}
