// Copies and measures the JSON values of cached conversations. Their strings can be attachments of many megabytes, so
// a copy shares them.

/**
 * Copies a JSON value. Unlike `structuredClone`, it shares the strings.
 * @type {<T>(value: T) => T}
 */
export const deepCopy = (value) => mapStrings(value, (text) => text);

/**
 * Returns a deep copy of a JSON value in which `change` has replaced each string.
 * @param {any} value
 * @param {(text: string) => string} change
 * @returns {any}
 */
export function mapStrings(value, change) {
  if (typeof value === "string") return change(value);
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map((element) => mapStrings(element, change));
  const copy = { ...value };
  for (const name of Object.keys(copy)) copy[name] = mapStrings(copy[name], change);
  return copy;
}

/**
 * Estimates the memory of a JSON value.
 * @param {any} value
 * @returns {number}
 */
export function charsOf(value) {
  const overhead = 32;
  if (typeof value === "string") return overhead + value.length;
  return Object.values(value ?? {}).reduce((sum, inner) => sum + charsOf(inner), overhead);
}
