// A proxy in front of the nodes can respond to a request itself, for example with an error page. Often that passes, as
// in a deploy, and the request is retried. This file detects when retries are useless: the body is too large, a
// firewall blocks it, or the address is wrong.
//
// A *lasting* status is one that a retry is unlikely to change: it is below 500 and not transient, such as 403 or 404.
import { RunlogError } from "../errors.js";
import { warnOnce } from "../warnings.js";
import { isLasting } from "./request-failures.js";
/** @import { Init } from "./nodes.js" */

/**
 * If runlog has never responded to a client, and a proxy responds with a lasting status for this long, the address
 * counts as wrong. The deploy of a proxy takes less time.
 */
const wrongAddressMs = 3000;

/** No proxy limits bodies to less than this size. For a smaller body, 413 is a fault like any other. */
const smallBodyBytes = 4096;
/**
 * If a request gets only proxy responses for this long, while runlog serves other requests, a firewall is blocking its
 * body.
 */
export const blockedMs = 60_000;

/** Watches the responses that one client gets. Those of runlog show whether a proxy passes other requests on. */
export class ProxyRejectionDetector {
  #hasReachedRunlog = false;
  /** The start of the current series of successful requests. A pause of half of `blockedMs` ends a series. */
  #firstSuccessAt = 0;
  #lastSuccessAt = -Infinity;

  /** Records that runlog has responded, maybe with an error. */
  onResponse() {
    this.#hasReachedRunlog = true;
  }

  /** Records that runlog has served a request. */
  onSuccess() {
    this.#hasReachedRunlog = true;
    // Within a series, this keeps its start. After a pause, `#successSeriesMs` is 0, so a new series starts now.
    this.#firstSuccessAt = Date.now() - this.#successSeriesMs;
    this.#lastSuccessAt = Date.now();
  }

  /**
   * Returns a function that gets each failure of one request. That function returns an error if a proxy rejects the
   * request for good, and undefined if the request should be retried. It throws if the address is wrong.
   * @param {Init} init
   * @param {number} addressCount
   * @returns {(failure: RunlogError, isProxyResponse: boolean) => RunlogError | undefined}
   */
  watch({ body, polls }, addressCount) {
    let lastingInARow = 0;
    let firstAt = 0;
    return (failure, isProxyResponse) => {
      lastingInARow = isProxyResponse && isLasting(failure) ? lastingInARow + 1 : 0;
      if (lastingInARow === 1) firstAt = Date.now();
      if (lastingInARow < addressCount) return undefined;
      return this.#classify(failure, Date.now() - firstAt, body?.length ?? 0, polls);
    };
  }

  /**
   * Decides about a request that has got a proxy response with a lasting status from each address.
   * @param {RunlogError} failure the last proxy response
   * @param {number} ms the time since the first one
   * @param {number} bytes of the request
   * @param {boolean | undefined} polls whether the request is a long poll
   */
  #classify(failure, ms, bytes, polls) {
    const { status = 0, problem, message } = failure;
    if (status === 413 && bytes > smallBodyBytes)
      return new RunlogError("too_large", "a proxy rejected the request as too large", { problem });
    const hasContent = bytes > "{}".length;
    const isBlockedByFirewall = hasContent && !polls && Math.min(ms, this.#successSeriesMs) >= blockedMs;
    if (isBlockedByFirewall) {
      // The code is that for an oversized body, so callers treat both alike: this body will never get through.
      return new RunlogError(
        "too_large",
        `a proxy keeps rejecting this request with the status ${status}, although it passes others on`,
        { problem },
      );
    }
    // The proxy may only be in a deploy. After `wrongAddressMs`, the address counts as wrong, unless it has worked
    // before.
    if (ms < wrongAddressMs) return;
    if (!this.#hasReachedRunlog) throw failure;
    warnOnce(`${message}. The request is repeated.`, `a page with the status ${status}`);
  }

  /** How long the current series of successes has lasted. */
  get #successSeriesMs() {
    const now = Date.now();
    return now - this.#lastSuccessAt < blockedMs / 2 ? now - this.#firstSuccessAt : 0;
  }
}
