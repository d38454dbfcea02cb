// Finds the words of a search in a text, so that the web UI can mark them. The node decides what a hit is.
import { html } from "../libraries/lit-html/lit-html.js";

/**
 * Matches the units in which texts are compared: a run of white space, or one character with its accents (\p{M}). The
 * range \u1160-\u11ff keeps a Korean syllable together if it is written as several code points.
 */
const unit = /\s+|[^\p{M}][\p{M}\u1160-\u11ff]*|\p{M}+/gu;

/**
 * Makes letter case, normal form and the kind of white space equal, as the node does.
 * @param {string} letter
 */
const fold = (letter) =>
  /^\s/.test(letter)
    ? " "
    : letter
        .normalize("NFKD")
        .toLowerCase()
        .toUpperCase()
        .toLowerCase() // "ẞ", "ß" and "ss" are equal
        .replaceAll("ς", "σ") // Greek has another sigma for the end of a word
        .replaceAll("i\u0307", "i") // the Turkish "İ" has become an "i" with an extra dot
        .normalize("NFKC");

/**
 * Splits a search into folded words. A phrase in double quotes counts as one word.
 * @param {string} query
 */
export const wordsOf = (query) =>
  [...query.matchAll(/"([^"]*)"?|[^\s"]+/g)]
    .map(([word, quoted]) => (quoted ?? word).trim().replace(unit, fold))
    .filter(Boolean);

/**
 * Returns where a text has the words: in order, and without overlaps.
 * @param {string} text
 * @param {string[]} words from wordsOf
 * @returns {{from: number, to: number}[]}
 */
export function matchRanges(text, words) {
  let folded = "";
  /** @type {number[]} for each character of folded, where its letter begins and ends in text */
  const starts = [];
  const ends = /** @type {number[]} */ ([]);
  for (const { 0: letter, index } of text.matchAll(unit)) {
    folded += fold(letter);
    while (starts.length < folded.length) {
      starts.push(index);
      ends.push(index + letter.length);
    }
  }
  const found = [];
  for (const word of words) {
    for (let i = folded.indexOf(word); i >= 0; i = folded.indexOf(word, i + word.length))
      found.push({ from: starts[i], to: ends[i + word.length - 1] });
  }
  /** @type {{from: number, to: number}[]} */
  const joined = [];
  for (const range of found.sort((a, b) => a.from - b.from)) {
    const last = joined.at(-1);
    if (last && range.from <= last.to) last.to = Math.max(last.to, range.to);
    else joined.push(range);
  }
  return joined;
}

/**
 * Draws a text with a <mark> around each match. Nothing in the text is interpreted as HTML.
 * @param {string} text
 * @param {string[]} words from wordsOf
 */
export function marked(text, words) {
  const found = matchRanges(text, words);
  const markedParts = found.map(
    ({ from, to }, i) => html`${text.slice(found[i - 1]?.to ?? 0, from)}<mark>${text.slice(from, to)}</mark>`,
  );
  return html`${markedParts}${text.slice(found.at(-1)?.to ?? 0)}`;
}
