// The `retry` option of a step: whether a failed attempt gets another one, and after which delay.
import { thrownIn } from "./errors.js";

/** @typedef {{ attempts: number, delayMs: number, when?: (error: any) => unknown }} Retry */

/** A delay stops doubling here. */
const longestMs = 3_600_000;

/**
 * Reports whether a step gets another attempt. If `when` throws, it gets none.
 * @param {Retry} retry
 * @param {number} failures the one with this error included
 * @param {unknown} error
 */
export async function triesAgain({ attempts, when }, failures, error) {
  try {
    return failures < attempts && (!when || Boolean(await when(error)));
  } catch (fault) {
    console.error("runlog: retry.when has thrown, so the step does not try again:", fault);
    return false;
  }
}

/**
 * Returns how long a step waits for its next attempt, in milliseconds.
 * @param {Retry} retry
 * @param {number} failures the one with this error included
 * @param {any} error
 */
export function delayOf({ delayMs }, failures, error) {
  // An inner step has wrapped the error of its function.
  const asked = [error?.retryAfterMs, thrownIn(error)?.retryAfterMs].find((ms) => Number.isFinite(ms) && ms >= 0);
  const doubled = delayMs * 2 ** Math.min(failures - 1, 64) * (1 + Math.random() / 4);
  return asked ?? Math.min(doubled, Math.max(longestMs, delayMs));
}
