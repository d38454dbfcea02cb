// Checks the options that a program passes against the table in option-names.js. No other name is silently ignored: a
// certain mistake is rejected, and any other unknown name gets a warning, because programs spread their own objects into
// options. Only `checkSelection` rejects all. The *owner* of an option is the function or object that takes it, such as
// "ask".
import { warnOnce } from "../warnings.js";
import { checkValueTypes } from "./value-types.js";
import { adviceFor, suggestedOptionIn } from "./option-mistakes.js";
import { optionNames } from "./option-names.js";
/** @import { OptionsOwner } from "./option-names.js" */

/**
 * Names that the table lacks, but that get no warning. `ask` passes `grammar` on to the cluster. And `connect` can be
 * given the second argument of `fetch`.
 * @type {Partial<Record<OptionsOwner, string[]>>}
 */
const tolerated = { ask: ["grammar"], connect: ["method", "headers", "body", "credentials", "cache", "mode"] };

/**
 * Throws for an option that was certainly meant as another one, and warns once about other unknown options.
 * @template T
 * @param {OptionsOwner} owner
 * @param {T} options
 * @returns {NonNullable<T>} `{}` if there are none
 */
export function checkOptions(owner, options) {
  if (!options) return /** @type {any} */ ({}); // such as the `false` of `isUrgent && { priority }`
  if (typeof options !== "object" || Array.isArray(options) || options instanceof AbortSignal)
    throw noObjectError(owner);
  rejectMistakes(owner, options);
  warnOfUnknown(owner, options);
  checkValueTypes(owner, optionNames[owner], options);
  return options;
}

/** @param {OptionsOwner} owner */
const noObjectError = (owner) =>
  new TypeError(`runlog: the options of ${owner} must be an object with ${listOf(optionNames[owner], "or")}`);

/** The options that restrict a call or a grant to some ids. */
const idRestrictions = ["prefix", "threadPrefix", "threadId", "thread", "run", "stream"];

/**
 * Checks the options of a list, a search, a deletion or a ticket. If such a call ignored an option, it would reach more
 * data than the program means. So this throws for every unknown name, and for a restriction that has no value.
 * @template T
 * @param {OptionsOwner} owner
 * @param {T} options
 * @returns {NonNullable<T>} `{}` if there are none
 */
export function checkSelection(owner, options) {
  if (options === undefined || options === null) return /** @type {any} */ ({});
  const names = /** @type {readonly string[]} */ (optionNames[owner]);
  if (typeof options !== "object" || Symbol.iterator in options || options instanceof AbortSignal)
    throw noObjectError(owner);
  for (const [name, value] of Object.entries(options)) {
    if (!names.includes(name)) throw new TypeError(`runlog: ${unknownOptionMessage(owner, name)}`);
    if (idRestrictions.includes(name) && (value === undefined || value === null))
      throw new TypeError(`runlog: the option ${name} of ${owner} is ${value}. Give it a value, or leave it out`);
  }
  checkValueTypes(owner, names, options);
  return options;
}

/**
 * Returns a copy of the options without the unknown ones, for a request. A node rejects fields that it does not know.
 * @template {object} T
 * @param {OptionsOwner} owner
 * @param {T} options
 * @returns {T}
 */
export function withoutUnknown(owner, options) {
  const unknown = unknownIn(owner, options);
  return /** @type {T} */ (Object.fromEntries(Object.entries(options).filter(([name]) => !unknown.includes(name))));
}

/**
 * Throws if a function without options gets some. It ignores what `map` or an event emitter passes to a callback.
 * @param {string} name
 * @param {unknown[]} extra the arguments after the last parameter
 * @param {string} [advice]
 */
export function rejectOptions(name, [options], advice = "Leave them out") {
  if (options?.constructor === Object && Object.keys(options).length > 0)
    throw new TypeError(`runlog: ${name} has no options. ${advice}`);
}

/**
 * Throws for an option that was certainly meant as another one. It ignores other unknown options, so it also suits
 * functions that pass them on to a framework.
 * @param {OptionsOwner} owner
 * @param {object} options
 */
export function rejectMistakes(owner, options) {
  for (const name of unknownIn(owner, options)) {
    const advice = adviceFor(owner, name);
    // If the program also gives the suggested option, the unknown name is no mistake for it, but just a further field
    // of the object.
    if (advice && /** @type {any} */ (options)[suggestedOptionIn(advice)] === undefined)
      throw new TypeError(`runlog: ${unknownOptionMessage(owner, name)}`);
  }
}

/**
 * Throws for every unknown option.
 * @param {OptionsOwner} owner
 * @param {object} options
 */
export function rejectUnknown(owner, options) {
  const [name] = unknownIn(owner, options);
  if (name !== undefined) throw new TypeError(`runlog: ${unknownOptionMessage(owner, name)}`);
}

/**
 * Warns about unknown options. It never throws, so it suits functions that are called after an effect.
 * @param {OptionsOwner} owner
 * @param {object} options
 */
export function warnOfUnknown(owner, options) {
  for (const name of unknownIn(owner, options)) warnOnce(unknownOptionMessage(owner, name));
}

/**
 * @param {OptionsOwner} owner
 * @param {any} options
 */
function unknownIn(owner, options) {
  const names = /** @type {readonly string[]} */ (optionNames[owner]);
  return Object.keys(options).filter(
    (name) => !names.includes(name) && options[name] !== undefined && !tolerated[owner]?.includes(name),
  );
}

/**
 * @param {OptionsOwner} owner
 * @param {string} name
 */
function unknownOptionMessage(owner, name) {
  const advice = adviceFor(owner, name);
  const remedy = advice ? `Use ${advice}` : `It takes only ${listOf(optionNames[owner])}`;
  return `${owner} has no option ${JSON.stringify(name)}. ${remedy}`;
}

/**
 * Joins names for a sentence, as in "a, b and c".
 * @param {readonly string[]} names
 */
export const listOf = (names, last = "and") => names.join(", ").replace(/, (?=\w+$)/, ` ${last} `);
