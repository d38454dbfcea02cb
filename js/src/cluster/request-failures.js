// Classifies the failures of requests by their HTTP status: may the fault pass, and may the request have had its
// effect? An attempt without a response from runlog fails with the code `unreachable`.
import { RunlogError } from "../errors.js";
import { ProxyResponseError } from "./proxy-responses.js";

/** The statuses after which a request is retried, maybe at another node. */
const transientStatuses = new Set([408, 429, 500, 502, 503, 504]);

/**
 * Reports whether a failure may pass by itself.
 * @param {RunlogError} failure
 */
export const isTransient = ({ status = 0 }) => transientStatuses.has(status);

/**
 * Reports whether the status of a proxy response suggests a lasting fault, such as a wrong address.
 * @param {RunlogError} failure
 */
export const isLasting = (failure) => !isTransient(failure) && (failure.status ?? 0) < 500;

/**
 * Reports whether a failed request may have had its effect. Only a 4xx other than 408 rules that out.
 * @param {RunlogError} failure
 */
export const hasUnknownOutcome = ({ status = 0 }) => status < 400 || status === 408 || status >= 500;

/**
 * Returns the error of an attempt that has got no response from runlog. The cause is a `ProxyResponseError` if
 * something else has responded, such as a proxy.
 * @param {string} url
 * @param {unknown} cause
 */
export const unreachable = (url, cause) =>
  cause instanceof ProxyResponseError
    ? new RunlogError("unreachable", `the response of ${url} is not from a runlog node: ${cause.message}`, {
        problem: { status: cause.status },
      })
    : new RunlogError("unreachable", `${url} does not respond: ${reasonOf(cause)}`, { cause });

/** @param {any} error */
const reasonOf = (error) =>
  error?.cause?.message || error?.cause?.code || error?.message || error?.code || String(error);
