// Finds the values of options that JSON or JavaScript would turn into another value, or into none. Programs that work
// can have them, so they get a warning.
import { warnOnce } from "../warnings.js";

/** @type {(value: any) => boolean} */
const hasMembers = (value) => typeof value === "object" && !(Symbol.iterator in value) && !(value instanceof Date);

/**
 * What the options with these names must be. The first row that matches counts.
 * @type {Array<[RegExp, string, (value: any) => boolean]>}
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
  [/^(?:input|metadata)$/, "a plain object", hasMembers],
  [/^headers$/, "a plain object or a function", (value) => hasMembers(value) || typeof value === "function"],
  [/^access$/, "a string or a function", (value) => typeof value === "string" || typeof value === "function"],
];

/**
 * Takes `null` as absent.
 * @param {string} taker
 * @param {readonly string[]} names the options that it has
 * @param {Record<string, any>} options
 */
export function warnOfValues(taker, names, options) {
  for (const name of names) {
    if (options[name] === undefined || options[name] === null) continue;
    const [, expected, fits] = kinds.find(([pattern]) => pattern.test(name)) ?? [];
    if (fits && !fits(options[name])) warnOnce(`the option ${name} of ${taker} must be ${expected}`);
  }
}
