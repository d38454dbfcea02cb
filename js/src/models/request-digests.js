// The name of a model call's step has digests of its request: exact, without times, and without words that have a digit
// (see step-names.js). This file computes these forms. A request repeats most of an earlier one, so the text is cut
// into blocks, and their forms are cached.
import { Cache } from "../platform/cache.js";

/**
 * @typedef {Object} Forms each is the content of a JSON string
 * @property {string} shape without the words that have a digit
 * @property {string} timeless without times
 * @property {string} whole
 */

/** A word with a digit, or a UUID, whose parts need not have one. */
const variable = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-z]+/gi;

/** A time of day, also with its ISO date, or the seconds or milliseconds since 1970. */
const time =
  /\d{4}-\d\d-\d\d[T ](?=\d\d:)|\d\d?(?::\d\d){1,2}(?:\.\d+)?|(?<![\d.])[12]\d{9}(?:\d{3})?(?:\.\d+)?(?!\d)/g;

const blockChars = 8192;
/**
 * The end of a block. No pattern above reaches across its last character. A near quote or backslash comes first: these
 * are rare, so the later blocks stay the same when a clock changes its length.
 */
const blockEnd = /[^"\\]{0,4096}["\\]|.*?(?:["\\,/]|[a-z] |$)/sy;

/** @type {Cache<Forms>} */
const searched = new Cache();

/**
 * Returns the forms of a request's body.
 * @param {string} text
 * @returns {Forms}
 */
export function formsOf(text) {
  const forms = { shape: "", timeless: "", whole: "" };
  let start = 0;
  while (start < text.length) {
    blockEnd.lastIndex = start + blockChars;
    const end = blockEnd.test(text) ? blockEnd.lastIndex : text.length;
    const block = text.slice(start, end);
    const isLast = end === text.length; // the next request continues it, so it is not worth caching
    const { shape, timeless, whole } = isLast ? search(block) : searchOnce(block);
    start = end;
    forms.shape += shape;
    forms.timeless += timeless;
    forms.whole += whole;
  }
  return forms;
}

/** @param {string} block */
function searchOnce(block) {
  const cached = searched.get(block);
  if (cached) return cached;
  const forms = search(block);
  // The key is a copy, because a slice would keep its whole request in memory.
  searched.set(structuredClone(block), forms, 4 * block.length);
  return forms;
}

/**
 * @param {string} block
 * @returns {Forms}
 */
function search(block) {
  const whole = escaped(block);
  const timeless = block.replace(time, "");
  const shape = escaped(block.replace(variable, (word) => (/\d/.test(word) ? "" : word)));
  return { shape, timeless: timeless === block ? whole : escaped(timeless), whole };
}

/** @param {string} text */
const escaped = (text) => JSON.stringify(text).slice(1, -1);
