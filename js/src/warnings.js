// Writes each warning to the console only once.

/** A warning can contain a name. A program that generates names must not fill the memory or the console. */
const maxWarnings = 1000;

/** @type {Set<string>} */
const warned = new Set();

/**
 * Reports a probable mistake that the package cannot reject, because working programs may have it.
 * @param {string} text
 * @param {string} [kind] only the first warning of each kind is written
 */
export function warnOnce(text, kind = text) {
  if (warned.has(kind) || warned.size >= maxWarnings) return;
  warned.add(kind);
  console.warn(`runlog: ${text}`);
}
