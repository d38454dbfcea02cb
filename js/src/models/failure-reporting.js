// A provider's library (its SDK) takes an exception from `fetch` for a broken connection, and retries. It can also
// catch the exception of a tool. So throwing does not report a failure. This file has the ways that do: an error
// response, an error event in a stream, and failing the whole run.
import { RunlogError } from "../errors.js";
import { tryParseJson } from "../json.js";
import { gemini } from "./providers/gemini.js";
import { errorInBody } from "./model-error.js";
import { endedText } from "./run-binding.js";
import { dataEvent, namedEvent } from "./providers/sse.js";
/** @import { Format, Scope } from "../types.js" */

/**
 * @typedef {Object} Failure what a step record keeps of a ModelError
 * @property {string} message the body of the response
 * @property {number} [status]
 * @property {string | number} [code]
 * @property {number} [retryAfterMs]
 * @property {string} [requestId]
 */

/**
 * Returns the response that the library gets for a failure.
 * @param {Failure} failure
 */
export function responseFor(failure) {
  const { message, status = 502, retryAfterMs } = failure;
  const headers = new Headers({
    ...requestIdHeaders(failure),
    "content-type": tryParseJson(message) === undefined ? "text/plain" : "application/json",
    "x-should-retry": "false",
  });
  if (retryAfterMs !== undefined) headers.set("retry-after", String(Math.ceil(retryAfterMs / 1000)));
  return new Response(message, { status, headers });
}

/**
 * Returns the headers with the provider's request id, under the names of both OpenAI and Anthropic.
 * @param {Failure} failure
 */
export const requestIdHeaders = ({ requestId }) =>
  requestId ? { "x-request-id": requestId, "request-id": requestId } : undefined;

/**
 * Returns an HTTP 400 response for a misuse of the durable fetch. A library would take an exception for a broken
 * connection, and retry.
 * @param {string} text
 */
export const usageErrorResponse = (text) =>
  responseFor({
    status: 400,
    message: JSON.stringify({
      message: `runlog: ${text}`,
      error: { type: "runlog_error", message: `runlog: ${text}` },
    }),
  });

/**
 * Returns the response to a request that has waited in a queue until its run or step had ended. After an exception, the
 * library would retry for minutes, and block the queue for other runs.
 * @param {Scope} scope
 */
export const runEndedResponse = (scope) =>
  // `refuse` slows a loop of late calls down, and then rejects. After too many such calls, it never settles. Its
  // arguments are the error, which is not needed here, and that the caller is a job of a shared queue.
  scope.refusals.refuse(undefined, true).catch(() => usageErrorResponse(endedText));

/**
 * Returns the event that ends a stream after a failure. Each SDK throws when it reads it.
 * @param {Failure} failure
 * @param {Format} format
 */
export function errorEventFor({ message, status = 502 }, format) {
  const found = errorInBody(message);
  const error = { type: "api_error", code: String(status), message, ...(typeof found === "object" && found) };
  // One event suits both OpenAI and Anthropic. Each event of OpenAI's Responses API has a `sequence_number`.
  return format === gemini
    ? dataEvent({ error: { ...error, code: status } })
    : namedEvent({ type: "error", sequence_number: 0, error });
}

/**
 * Fails the whole agent with an error, and returns that error. Throwing is not enough, because a library can catch it.
 * @param {Scope} scope
 * @param {string} code
 * @param {string} message
 */
export function failRun(scope, code, message) {
  const error = new RunlogError(code, message);
  // The steps around the caller fail, too. Otherwise they would store what the library makes of the error, and a retry
  // would keep that.
  for (let each = /** @type {Scope | undefined} */ (scope); each; each = each.outer?.parent) each.crash(error);
  return error;
}
