// A request of the durable fetch to a model can fail: with an HTTP error, with an error inside a reply, or without a
// whole reply. The first half of this file turns each of these into a ModelError, which says whether a retry can help.
// After the last attempt, the step stores that error. The second half builds the response that the provider's library
// gets from the stored error, so the library sees the same failure on every host.
import { RunlogError } from "../errors.js";
import { tryParseJson } from "../json.js";
import { endedText } from "./run-binding.js";
import { objectsIn } from "./wire.js";
import { gemini } from "./gemini.js";
import { dataEvent, namedEvent } from "./sse.js";
/** @import { Format, Json, Scope } from "../types.js" */

/**
 * @typedef {Object} Failure what a step record keeps of a ModelError
 * @property {string} message the body of the response
 * @property {number} [status]
 * @property {string | number} [code]
 * @property {number} [retryAfterMs]
 * @property {string} [requestId]
 */

/** The code of a ModelError that the library gets as an HTTP error. */
const refusedCode = "model_refused";
/** The code of a ModelError that the library gets inside a stream, because it has the headers already. */
export const brokeOffCode = "model_broke_off";
/** The code of a ModelError for a request that the library itself has aborted. */
export const abortedCode = "model_aborted";

/** The upper limit for the retry delay that a provider asks for: one day. */
const longestDelayMs = 86_400_000;

/** The types and codes of errors inside a reply that another attempt would only repeat. */
const permanentErrors =
  /invalid|authentication|permission|not_found|too_large|billing|insufficient_quota|context_length|content_filter|policy|image/;

/** Fails an attempt. Its properties are in the record, so each host gives the library the same response. */
export class ModelError extends Error {
  name = "ModelError";
  code = refusedCode;
  stack = undefined; // it would repeat the body

  /**
   * @param {string} body
   * @param {{ status?: number, transient: boolean, retryAfterMs?: number, requestId?: string }} facts `transient` says
   *   that a retry can help
   */
  constructor(body, { status, transient, retryAfterMs, requestId }) {
    super(body);
    this.status = status;
    this.transient = transient;
    this.retryAfterMs = retryAfterMs;
    this.requestId = requestId;
  }
}

/** @param {number} status */
const isTransient = (status) => status === 408 || status === 409 || status === 429 || status >= 500;

/**
 * Returns the field `error` of a response body. Gemini can wrap the body in a list.
 * @param {string} body
 */
const errorInBody = (body) => [tryParseJson(body)].flat()[0]?.error;

/**
 * Returns the error for a response with an error status. It follows the rules of the SDKs of OpenAI and Anthropic.
 * @param {Response} response
 */
export async function errorOfResponse(response) {
  const { status, headers } = response;
  const body = await response.text().catch(() => "");
  const error = errorInBody(body);
  const shouldRetry = headers.get("x-should-retry");
  const looksTransient = isTransient(status) && error?.code !== "insufficient_quota";
  return new ModelError(body, {
    // A status outside the range of errors, such as that of a redirect, is reported as 502.
    status: status >= 400 && status <= 599 ? status : 502,
    transient: shouldRetry === "true" || (shouldRetry !== "false" && looksTransient),
    retryAfterMs: delayOf(headers, error),
    requestId: headers.get("x-request-id") ?? headers.get("request-id") ?? undefined,
  });
}

/**
 * Returns how many milliseconds the provider asks to wait before a retry, if it says so.
 * @param {Headers} headers
 * @param {Json | undefined} error Gemini has the delay in its details
 */
function delayOf(headers, error) {
  const after = headers.get("retry-after") ?? "";
  const detail = objectsIn(error?.details).find(({ retryDelay }) => retryDelay);
  // Each of these is NaN if the provider has not used that form.
  const fromMilliseconds = parseFloat(headers.get("retry-after-ms") ?? "");
  const fromSeconds = 1000 * Number(after || NaN);
  const fromDate = /[a-z]/i.test(after) ? Date.parse(after) - Date.now() : NaN;
  const fromDetails = 1000 * parseFloat(detail?.retryDelay);
  const ms = [fromMilliseconds, fromSeconds, fromDate, fromDetails].find(Number.isFinite);
  return ms === undefined ? undefined : Math.ceil(Math.min(Math.max(ms, 0), longestDelayMs));
}

/**
 * Throws if a response with the status 200 reports an error: in its body, or in a frame (one JSON event) of its stream.
 * @param {Json} frame
 */
export function throwErrorIn(frame) {
  const [choice] = objectsIn(frame.choices);
  const hasFailed = frame.type === "response.failed" || frame.status === "failed" || choice?.finish_reason === "error";
  let found = frame.error || frame.response?.error || choice?.error;
  if (!found && frame.type === "error") found = frame;
  if (!found && hasFailed) found = "the provider reports that the reply has failed";
  if (!found) return;
  const error = typeof found === "object" ? found : { message: String(found) };
  const status = statusOf(error);
  throw new ModelError(JSON.stringify({ error }), {
    status,
    transient: isTransient(status),
    retryAfterMs: delayOf(new Headers(), error),
  });
}

/**
 * Returns the HTTP status that stands for an error inside a reply.
 * @param {Json} error
 */
function statusOf(error) {
  if (/^[45]\d\d$/.test(error.code)) return Number(error.code);
  return permanentErrors.test(`${error.type} ${error.code}`) ? 400 : 502;
}

/**
 * Returns the error for a request without a whole reply. The library gets it as a response, because it would retry
 * after an exception.
 * @param {string} message
 * @param {number} [status]
 * @param {boolean} [transient]
 */
export const noReplyError = (message, status = 502, transient = true) =>
  new ModelError(JSON.stringify({ error: { type: "api_error", code: status, message } }), { status, transient });

/**
 * Calls a function that reads a frame of a reply. A TypeError means that the frame has an unexpected shape. It becomes
 * a permanent failure, because a retry would cost tokens and fail again.
 * @template T
 * @param {() => T} read
 */
export function readOrFail(read) {
  try {
    return read();
  } catch (error) {
    throw error instanceof TypeError
      ? noReplyError(`runlog cannot read this reply: ${error.message}`, 502, false)
      : error;
  }
}

/**
 * Returns the headers with the provider's request id, under the names of both OpenAI and Anthropic.
 * @param {Failure} failure
 */
export const requestIdHeaders = ({ requestId }) =>
  requestId ? { "x-request-id": requestId, "request-id": requestId } : undefined;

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
  // `refuse` slows a loop of late calls down, and then rejects. After too many such calls, it never settles.
  scope.refusals.refuse(undefined, true).catch(() => usageErrorResponse(endedText));

/**
 * Fails the whole agent with an error, and returns that error. Throwing is not enough, because a library can catch it.
 * @param {Scope} scope
 * @param {string} code
 * @param {string} message
 */
export function failRun(scope, code, message) {
  const error = new RunlogError(code, message);
  // Walk from the caller's scope, through the steps around it, up to the scope of the agent.
  let root = scope;
  while (root.outer) root = root.outer.parent;
  root.crash(error);
  return error;
}

/**
 * Returns the event that ends a stream after a failure. Each SDK throws when it reads it.
 * @param {Failure} failure
 * @param {Format} format
 */
export function errorEventFor({ message, status = 502 }, format) {
  const found = errorInBody(message);
  const error = { type: "api_error", code: String(status), message, ...(typeof found === "object" && found) };
  return format === gemini
    ? dataEvent({ error: { ...error, code: status } })
    : namedEvent({ type: "error", sequence_number: 0, error });
}
