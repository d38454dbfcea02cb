// A new host finds the stored reply of a model call by digests of the request (see step-names.js). A prompt often has
// the current time or a random id, which differ on that host. So the request is hashed in three forms, and this file
// computes their texts. For "Order A17 at 10:30", they are:
//
//   whole      "Order A17 at 10:30"
//   timeless   "Order A17 at "
//   shape      "Order  at :"
//
// A request repeats most of the previous one. So its text is cut into blocks, and the forms of each block are cached.
import { Cache } from "../platform/cache.js";

/**
 * @typedef {Object} Forms each form is escaped as a JSON string, without the quotes
 * @property {string} shape without the words that have a digit
 * @property {string} timeless without times
 * @property {string} whole
 */

/** Matches a UUID or any word. Of these matches, the shape drops those that have a digit. */
const uuidOrWord = /[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|[0-9a-z]+/gi;

/**
 * Matches the parts of a time. The three alternatives are:
 *
 *   - an ISO date that a time follows, such as `2025-03-01T`. A date alone stays
 *   - a time of day, such as `9:30` or `09:30:15.250`
 *   - the seconds or milliseconds since 1970: a number with 10 or 13 digits that begins with 1 or 2
 */
const timePattern =
  /\d{4}-\d\d-\d\d[T ](?=\d\d:)|\d\d?(?::\d\d){1,2}(?:\.\d+)?|(?<![\d.])[12]\d{9}(?:\d{3})?(?:\.\d+)?(?!\d)/g;

const blockChars = 8192;
/**
 * Finds the end of a block, from its minimum length on. It ends after a character that cannot be inside a word or a
 * time. It prefers a quote or backslash within 4096 characters. These are rare, so the later blocks stay the same when
 * an earlier part of the text changes its length a little. Otherwise (the second alternative) it ends after the next
 * quote, backslash, comma or slash, after a space behind a lowercase letter, or with the text.
 */
const blockEnd = /[^"\\]{0,4096}["\\]|.*?(?:["\\,/]|[a-z] |$)/sy;

/** @type {Cache<Forms>} */
const formsByBlock = new Cache();

/**
 * Returns the forms of a request's body.
 * @param {string} text
 * @returns {Forms}
 */
export function formsOf(text) {
  const forms = { shape: "", timeless: "", whole: "" };
  let start = 0;
  while (start < text.length) {
    // The pattern is sticky, so it begins at `lastIndex`, and a match moves `lastIndex` to the end of the block.
    blockEnd.lastIndex = start + blockChars;
    const end = blockEnd.test(text) ? blockEnd.lastIndex : text.length;
    const block = text.slice(start, end);
    const isLast = end === text.length; // the next request continues it, so it is not worth caching
    const { shape, timeless, whole } = isLast ? formsOfBlock(block) : cachedFormsOfBlock(block);
    start = end;
    forms.shape += shape;
    forms.timeless += timeless;
    forms.whole += whole;
  }
  return forms;
}

/** @param {string} block */
function cachedFormsOfBlock(block) {
  const cached = formsByBlock.get(block);
  if (cached) return cached;
  const forms = formsOfBlock(block);
  // The key is a copy, because a slice would keep its whole request in memory.
  const size = 4 * block.length; // the key and the three forms
  formsByBlock.set(structuredClone(block), forms, size);
  return forms;
}

/**
 * @param {string} block
 * @returns {Forms}
 */
function formsOfBlock(block) {
  const whole = escaped(block);
  const timeless = block.replace(timePattern, "");
  const shape = escaped(block.replace(uuidOrWord, (word) => (/\d/.test(word) ? "" : word)));
  return { shape, timeless: timeless === block ? whole : escaped(timeless), whole };
}

/** @param {string} text */
const escaped = (text) => JSON.stringify(text).slice(1, -1);
