// Finds the option that a programmer has probably meant by a misspelled name.

/** Matches a unit or "id" at the end of a name. */
const unitSuffix =
  /(?<=[a-z])(?:Ms|MS|Millis|Milliseconds|S|Secs?|Seconds|Minutes|Id|ID|[_-](?:ms|millis|milliseconds|s|secs?|seconds|minutes|id))$/;

/**
 * Makes `thread_id` and `threadID` the same.
 * @param {string} name
 */
const normalize = (name) => name.toLowerCase().replace(/[_-]/g, "");

/**
 * Makes `timeout`, `timeoutMs` and `timeout_seconds` the same, and `thread` and `threadId`.
 * @param {string} name
 */
export const stem = (name) => normalize(name.replace(unitSuffix, ""));

/**
 * Returns the one of `names` from which `given` differs only by its style, a unit or a typo.
 * @param {string} given
 * @param {readonly string[]} names
 */
export function nearMiss(given, names) {
  const typed = normalize(given);
  return (
    names.find((name) => normalize(name) === typed) ??
    names.find((name) => stem(name) === stem(given)) ??
    names.find((name) => isTypo(1, normalize(name), typed) || isTypo(1, stem(name), stem(given))) ??
    names.find((name) => isTypo(2, normalize(name), typed))
  );
}

/**
 * Like `isWithin`, but allows only one typo for every four letters, so that the name stays recognizable.
 * @type {(typos: number, name: string, typed: string) => boolean}
 */
const isTypo = (typos, name, typed) => name.length >= 4 * typos && isWithin(typos, name, typed);

/**
 * Reports whether two texts are equal after at most so many typos: a letter is missing, added, wrong, or swapped with
 * the next.
 * @param {number} typos
 * @param {string} a
 * @param {string} b
 * @returns {boolean}
 */
function isWithin(typos, a, b) {
  if (a === b) return true;
  if (typos === 0 || Math.abs(a.length - b.length) > typos) return false;
  let at = 0;
  while (a[at] === b[at]) at++;
  const matchesAfterSkipping = (/** @type {number} */ inA, /** @type {number} */ inB) =>
    isWithin(typos - 1, a.slice(at + inA), b.slice(at + inB));
  const isSwapped = a[at] === b[at + 1] && a[at + 1] === b[at];
  return (
    matchesAfterSkipping(1, 0) || // a letter is missing
    matchesAfterSkipping(0, 1) || // a letter is added
    matchesAfterSkipping(1, 1) || // a letter is wrong
    (isSwapped && matchesAfterSkipping(2, 2))
  );
}
