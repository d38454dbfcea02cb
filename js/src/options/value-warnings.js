// Warns about the values of options that JSON or JavaScript would turn into another value, or drop. For example, JSON
// sends `takeoverMs: Infinity` as null. Working programs can have such values, so they are not rejected.
import { warnOnce } from "../warnings.js";

/** @type {(value: any) => boolean} */
const isPlainObject = (value) => typeof value === "object" && !(Symbol.iterator in value) && !(value instanceof Date);

/**
 * For a pattern of names: what such an option must be, and the test for that. The first row that matches counts.
 * @type {Array<[names: RegExp, expected: string, fits: (value: any) => boolean]>}
 */
const kinds = [
  [/^(?:lease|takeover|expiresIn)Ms$/, "a finite number", Number.isFinite],
  [/Ms$|^maxTakeovers$/, "a number", (value) => typeof value === "number" && !Number.isNaN(value)],
  [
    /^(?:live|edits|result|summary|newBranch|paused|attach|allowUntrustedInstructions|allowUntrustedEdits)$/,
    "true or false",
    (value) => typeof value === "boolean",
  ],
  [
    /Id$|^(?:holder|tenant|prefix|threadPrefix|tool|reason|message|onBusy|zone|sub)$/,
    "a string",
    (value) => typeof value === "string",
  ],
  [/^(?:fetch|onRetry|onEnd|onError|onQueue)$/, "a function", (value) => typeof value === "function"],
  [/^(?:input|metadata)$/, "a plain object", isPlainObject],
  [/^headers$/, "a plain object or a function", (value) => isPlainObject(value) || typeof value === "function"],
  [/^access$/, "a string or a function", (value) => typeof value === "string" || typeof value === "function"],
];

/**
 * Warns about the options whose values have the wrong type. `null` means absent.
 * @param {string} owner the function that gets the options
 * @param {readonly string[]} names the options that it has
 * @param {Record<string, any>} options
 */
export function warnOfValues(owner, names, options) {
  for (const name of names) {
    if (options[name] === undefined || options[name] === null) continue;
    const [, expected, fits] = kinds.find(([pattern]) => pattern.test(name)) ?? [];
    if (fits && !fits(options[name])) warnOnce(`the option ${name} of ${owner} must be ${expected}`);
  }
}
