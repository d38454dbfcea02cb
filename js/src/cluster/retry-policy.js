// A request that fails at one node is retried at the next. This file says which failures are retried, how long each
// attempt may take, how long the pause between two attempts is, and when the request gives up.
import { isTransient } from "./request-failures.js";
import { transferTimeoutMs } from "./request-attempt.js";
/** @import { RunlogError } from "../errors.js" */
/** @import { Init } from "./nodes.js" */

/**
 * A silent node accepts a request, but never responds. If the client has only one address, that can be a proxy, which
 * may forward any request to such a node. So the first attempts on a route that is usually quick get only this short
 * timeout. So do the first attempts of each long poll, and of the read of the level, for which all other requests
 * wait. The timeout is more than nginx needs to notice a silent node.
 */
const shortAttemptMs = 4000;

const shortAttempts = 2;
const quickRoutes = /^\/v1\/(access|append|runs|threads)\b/;

/** Decides about the retries of one request. */
export class RetryPolicy {
  #init;
  #addressCount;
  #failures = 0;
  #shortAttemptsLeft;

  /**
   * @param {string} path
   * @param {Init} init
   * @param {number} addressCount
   */
  constructor(path, init, addressCount) {
    const { patienceMs = 60_000, attemptMs, heldMs = 0, readsLevel } = init;
    const startsShort =
      attemptMs === undefined && (heldMs > 0 || readsLevel || (addressCount === 1 && quickRoutes.test(path)));
    this.#init = init;
    this.#addressCount = addressCount;
    this.#shortAttemptsLeft = startsShort ? shortAttempts : 0;
    /** After this time, no retry begins. The caller postpones it if the request has to queue behind other requests. */
    this.deadline = Date.now() + patienceMs;
  }

  /** The timeout of the next attempt. */
  get timeoutMs() {
    const { body, attemptMs, heldMs = 0 } = this.#init;
    const baseMs = this.#shortAttemptsLeft > 0 ? shortAttemptMs : undefined;
    return attemptMs ?? heldMs + transferTimeoutMs(body?.length ?? 0, baseMs);
  }

  /**
   * Reports whether a retry can help after this failure.
   * @param {RunlogError} failure
   */
  allows(failure) {
    const { repeat: isRetryable = isTransient } = this.#init;
    if (failure.code !== "unreachable" && !isRetryable(failure)) return false;
    // Another node may still have its copy of a damaged run, but waiting does not help.
    return failure.code !== "archive_damaged" || this.#failures + 1 < this.#addressCount;
  }

  /**
   * Counts a failure, and returns the pause before the next attempt. It throws the failure if the time is over.
   * @param {RunlogError} failure
   * @param {boolean} hasTimedOut
   * @param {number} retryAfterMs from the header Retry-After, or NaN
   */
  next(failure, hasTimedOut, retryAfterMs) {
    const { extraMs } = this.#init; // a function with which the sender of the request can extend the deadline
    this.#failures++;
    const pauseMs = this.#backoff(retryAfterMs);
    // A short attempt that has timed out is retried even after the deadline.
    if (hasTimedOut && this.#shortAttemptsLeft > 0) this.#shortAttemptsLeft--;
    else if (Date.now() + pauseMs > this.deadline + (extraMs?.() ?? 0)) throw failure;
    return pauseMs;
  }

  /**
   * Each node is tried once without a pause. After that, the pauses grow to two seconds, with jitter.
   * @param {number} retryAfterMs counts only if there is no other address, and only up to five seconds
   */
  #backoff(retryAfterMs) {
    const rounds = this.#failures - this.#addressCount;
    if (rounds < 0) return 0;
    const backoffMs = Math.min(2000, 50 * 2 ** rounds) * (0.5 + Math.random() / 2);
    return this.#addressCount === 1 ? Math.max(backoffMs, Math.min(retryAfterMs || 0, 5000)) : backoffMs;
  }
}
