// The `retry` option of a step: whether a failed attempt gets another one, and after which delay.
import { thrownIn } from "./errors.js";

/** @typedef {{ attempts: number, delayMs: number, when?: (error: any) => unknown }} Retry */

/** A delay stops doubling here. */
const longestMs = 3_600_000;

/**
 * Reports whether a step gets another attempt. If `when` throws, it gets none.
 * @param {Retry} retry
 * @param {number} failures the number of failed attempts, including this one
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
 * @param {number} failures the number of failed attempts, including this one
 * @param {any} error
 */
export function delayOf({ delayMs }, failures, error) {
  // The error can ask for a delay. If an inner step has failed, its error wraps the one that asks.
  const requestedMs = [error?.retryAfterMs, thrownIn(error)?.retryAfterMs].find((ms) => Number.isFinite(ms) && ms >= 0);
  // Without a limit, the power could become Infinity, and a `delayMs` of 0 would then give NaN.
  const doublings = Math.min(failures - 1, 64);
  const jitter = 1 + Math.random() / 4;
  const backoffMs = delayMs * 2 ** doublings * jitter;
  const maxMs = Math.max(longestMs, delayMs); // a first delay above the limit is not shortened
  return requestedMs ?? Math.min(backoffMs, maxMs);
}
