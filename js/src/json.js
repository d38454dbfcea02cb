// Reads and compares JSON whose form is not certain.

/**
 * @param {unknown} value
 * @returns {value is Record<string, any>}
 */
export const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/**
 * Parses JSON. It returns undefined if the text is not JSON.
 * @param {string} text
 */
export function tryParseJson(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Returns JSON with sorted fields, so equal values have the same text.
 * @param {unknown} value
 */
export const canonicalJson = (value) => JSON.stringify(value, canonicalReplacer) ?? "";

/**
 * @param {string} _key
 * @param {unknown} value
 */
function canonicalReplacer(_key, value) {
  if (typeof value === "bigint") return String(value);
  if (!isObject(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}
