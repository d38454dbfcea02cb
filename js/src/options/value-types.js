// Checks the types of the values of options. It rejects a value that JSON or JavaScript would turn into another one, or
// drop. For example, JSON sends `takeoverMs: Infinity` as null. Other wrong types can work, so they only get a warning.
import { warnOnce } from "../warnings.js";

/** @type {(value: any) => boolean} */
const isPlainObject = (value) => typeof value === "object" && !(Symbol.iterator in value) && !(value instanceof Date);

/** @type {(value: any) => boolean} */
const isOtherObject = (value) => typeof value === "object" && !isPlainObject(value);

/**
 * For a pattern of names: what such an option must be, the test for that, and which wrong values would be misread. The
 * first row that matches counts.
 * @type {Array<[names: RegExp, expected: string, fits: (value: any) => boolean, isMisread?: (value: any) => boolean]>}
 */
const kinds = [
  [/^(?:lease|takeover|expiresIn)Ms$/, "a finite number", Number.isFinite, (value) => value === Infinity],
  [/Ms$|^maxTakeovers$/, "a number", (value) => typeof value === "number" && !Number.isNaN(value)],
  [
    /^(?:live|edits|result|summary|newBranch|paused|attach|partial|allowUntrustedInstructions|allowUntrustedEdits)$/,
    "true or false",
    (value) => typeof value === "boolean",
    (value) => typeof value === "string", // "false" would turn the option on
  ],
  [
    /Id$|^(?:holder|tenant|prefix|threadPrefix|tool|reason|message|onBusy|zone|sub)$/,
    "a string",
    (value) => typeof value === "string",
  ],
  [/^(?:fetch|onRetry|onEnd|onError|onQueue)$/, "a function", (value) => typeof value === "function"],
  [/^(?:input|metadata)$/, "a plain object", isPlainObject, isOtherObject],
  [
    /^headers$/,
    "a plain object or a function",
    (value) => isPlainObject(value) || typeof value === "function",
    isOtherObject,
  ],
  [/^access$/, "a string or a function", (value) => typeof value === "string" || typeof value === "function"],
];

/**
 * Throws or warns for the options whose values have the wrong type. `null` means absent.
 * @param {string} owner the function that gets the options
 * @param {readonly string[]} names the options that it has
 * @param {Record<string, any>} options
 */
export function checkValueTypes(owner, names, options) {
  for (const name of names) {
    if (options[name] === undefined || options[name] === null) continue;
    const [, expected = "", fits, isMisread] = kinds.find(([pattern]) => pattern.test(name)) ?? [];
    if (!fits || fits(options[name])) continue;
    const mistake = `for ${owner}, the option ${name} must be ${expected}`;
    if (isMisread?.(options[name])) throw new TypeError(`runlog: ${mistake}`);
    warnOnce(mistake);
  }
}
