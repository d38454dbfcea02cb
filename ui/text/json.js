// JSON as text. The web UI never decodes and encodes what it shows, because JavaScript changes large numbers.

/** A string, a punctuation mark, or another value. The last string can be incomplete if the text was cut. */
const token = /"[^"\\]*(?:\\[^][^"\\]*)*(?:"|$)|[[\]{},:]|[^\s[\]{},:"]+/g;

/**
 * Returns JSON with line breaks and indentation. Each value keeps its text.
 * @param {string} json
 */
export function indent(json) {
  let out = "";
  let depth = 0;
  let last = "";
  const line = () => "\n" + "  ".repeat(depth);
  for (const [t] of json.matchAll(token)) {
    const opens = last === "{" || last === "[";
    if (t === "}" || t === "]") {
      depth--;
      out += opens ? t : line() + t;
    } else {
      if (opens || last === ",") out += line();
      out += t === ":" ? ": " : t;
      if (t === "{" || t === "[") depth++;
    }
    last = t;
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
 * Returns the texts of the elements of an array. For an object, names and values take turns.
 * @param {string} json it must be valid
 */
export function valuesIn(json) {
  const values = [];
  let depth = 0;
  let start = 0;
  for (const { 0: t, index } of json.matchAll(token)) {
    if (t === "}" || t === "]") depth--;
    else if (depth === 1) start = index;
    if (t === "{" || t === "[") depth++;
    else if (depth === 1 && t !== "," && t !== ":") values.push(json.slice(start, index + t.length));
  }
  return values;
}

/**
 * Returns the text of the last field of an object.
 * @param {string} json
 * @param {string} name
 */
export function lastField(json, name) {
  const from = json.indexOf(`"${name}":`);
  return json.slice(from + name.length + 3, json.lastIndexOf("}"));
}
