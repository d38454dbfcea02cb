// JSON as text. The web UI never decodes and encodes what it shows, because JavaScript changes large numbers.

/** A string, a punctuation mark, or another value. The last string can be incomplete if the text was cut. */
const token = /"[^"\\]*(?:\\[^][^"\\]*)*(?:"|$)|[[\]{},:]|[^\s[\]{},:"]+/g;

const isOpening = (/** @type {string} */ text) => text === "{" || text === "[";
const isClosing = (/** @type {string} */ text) => text === "}" || text === "]";

/**
 * Returns JSON with line breaks and indentation. Each value keeps its text.
 * @param {string} json
 */
export function indent(json) {
  let out = "";
  let depth = 0;
  let previous = "";
  const newLine = () => "\n" + "  ".repeat(depth);
  for (const [text] of json.matchAll(token)) {
    if (isClosing(text)) {
      depth--;
      out += isOpening(previous) ? text : newLine() + text;
    } else {
      if (isOpening(previous) || previous === ",") out += newLine();
      out += text === ":" ? ": " : text;
      if (isOpening(text)) depth++;
    }
    previous = text;
  }
  return out;
}

/**
 * Returns indented JSON, or undefined if text is not an object or an array.
 * @param {string} text
 */
export function pretty(text) {
  if (!/^\s*[[{]/.test(text)) return undefined;
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  return indent(text);
}

/**
 * Splits an array or an object into the JSON texts of its parts. An object gives its names and values alternately:
 * `{"a":[1,2]}` gives `"a"` and `[1,2]`.
 * @param {string} json it must be valid
 */
export function valuesIn(json) {
  const values = [];
  let depth = 0;
  let start = 0;
  for (const { 0: text, index } of json.matchAll(token)) {
    if (isClosing(text)) depth--;
    else if (depth === 1) start = index;
    if (isOpening(text)) depth++;
    else if (depth === 1 && text !== "," && text !== ":") values.push(json.slice(start, index + text.length));
  }
  return values;
}

/**
 * Returns the JSON text of a field of an object, or undefined if it has no such field.
 * @param {string} json it must be valid
 * @param {string} name
 */
export function fieldText(json, name) {
  const parts = valuesIn(json);
  const at = parts.findIndex((part, index) => index % 2 === 0 && part === JSON.stringify(name));
  return at < 0 ? undefined : parts[at + 1];
}
