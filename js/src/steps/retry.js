/** @typedef {{ attempts: number, delayMs: number }} Retry */

/** A delay stops doubling here. */
const longestMs = 3_600_000;

/**
 * nextTry returns when a step may try again, in milliseconds since 1970.
 * @param {Retry} retry
 * @param {number} failures the one with this error included
 * @param {any} error
 */
export function nextTry({ delayMs }, failures, error) {
  // An inner step has wrapped the error of its function.
  const asked = [error?.retryAfterMs, error?.cause?.retryAfterMs].find((ms) => Number.isFinite(ms) && ms >= 0);
  const doubled = delayMs * 2 ** Math.min(failures - 1, 64) * (1 + Math.random() / 4);
  return after(asked ?? Math.min(doubled, Math.max(longestMs, delayMs)));
}

/**
 * after returns the time at which a duration from now has surely passed. `Date.now` rounds down.
 * @param {number} ms
 */
export const after = (ms) => Math.min(Date.now() + (ms > 0 ? Math.ceil(ms) + 1 : 0), Number.MAX_SAFE_INTEGER);
