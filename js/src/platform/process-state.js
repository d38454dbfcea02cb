/**
 * Returns a value that all copies of this package in the process share. A bundler can make several copies.
 * @template T
 * @param {string} name
 * @param {T} initial counts only in the first copy
 * @returns {T}
 */
export function sharedByCopies(name, initial) {
  const runtime = /** @type {any} */ (globalThis);
  return (runtime[Symbol.for(`@runlog/client/1/${name}`)] ??= initial);
}
