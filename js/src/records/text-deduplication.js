// The step of a model call stores its result and its AG-UI events in one append. Both contain the same texts, such as
// tool arguments and reasoning signatures. An append has room for only one large event, so two copies of a long text
// may not fit. This file deduplicates them: in the result, it replaces the text with its path in the step's events.
//
//   { args: "…long…" }   becomes   { "runlog.shared": { args: { "runlog.textAt": [1, "delta"] } } }

/** The only field of a reference. It has the path of the text in the list of the step's events. */
const reference = "runlog.textAt";

/** The only field of a value with references. It keeps a reader from mistaking a reference for the text. */
const wrapper = "runlog.shared";

/** Only a text with more characters becomes a reference. */
export const longText = 16_000;

/** The most bytes that the events of an append may have together, not counting the largest one. */
const maxOtherBytes = 1 << 20;

/** An upper bound for the size of a step record without its value. */
const recordBytes = 8000;

/**
 * Reports whether the append of a step may be too large without references. They are used only then, so that a record
 * is usually complete by itself.
 * @param {unknown} value
 * @param {string[]} events
 */
export function needsReferences(value, events) {
  if (!events.some(({ length }) => length > longText)) return false;
  const bytesOf = (/** @type {string | undefined} */ json) => new TextEncoder().encode(json).length;
  const sizes = [bytesOf(JSON.stringify(value)) + recordBytes, ...events.map(bytesOf)];
  const withoutLargest = sizes.sort((a, b) => b - a).slice(1);
  return withoutLargest.reduce((sum, size) => sum + size) > maxOtherBytes;
}

/**
 * Returns a copy of a value, in which a reference replaces each long text that is also in the events.
 * @param {unknown} value
 * @param {unknown[]} events
 * @returns {any}
 */
export function withReferences(value, events) {
  /** @type {Map<unknown, Array<string | number>>} */
  const paths = new Map();
  // This pass only collects the paths, and replaces nothing.
  replaceDeep(events, (part, path) => {
    if (typeof part === "string" && part.length > longText) paths.set(part, path);
  });
  return { [wrapper]: replaceDeep(value, (part) => paths.has(part) && { [reference]: paths.get(part) }) };
}

/**
 * Removes the wrapper from a value, but leaves its references.
 * @param {any} value
 */
export const unwrapped = (value) => value?.[wrapper] ?? value;

/**
 * The inverse of `withReferences`: returns the value with its texts.
 * @param {any} value
 * @param {any[]} events
 */
export const withTexts = (value, events) =>
  replaceDeep(unwrapped(value), (part) => {
    const path = part?.[reference];
    if (!Array.isArray(path)) return undefined;
    const text = path.reduce((/** @type {any} */ parent, /** @type {string} */ key) => parent?.[key], events);
    return typeof text === "string" ? text : undefined;
  });

/**
 * Deep-copies plain data, and replaces each part for which `replacement` returns a truthy value.
 * @param {any} value
 * @param {(part: any, path: Array<string | number>) => unknown} replacement
 * @param {Array<string | number>} [path]
 * @returns {any}
 */
function replaceDeep(value, replacement, path = []) {
  const replaced = replacement(value, path);
  if (replaced) return replaced;
  if (Array.isArray(value)) return value.map((part, i) => replaceDeep(part, replacement, [...path, i]));
  if (!value || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, part]) => [key, replaceDeep(part, replacement, [...path, key])]),
  );
}
