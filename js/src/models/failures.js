// Why a request to a model has failed, whether another attempt can help, and what the library gets after the last one.
import { RunlogError } from "../errors.js";
import { tryParseJson } from "../json.js";
import { endedText } from "./run-binding.js";
import { objectsIn } from "./wire.js";
import { gemini } from "./gemini.js";
import { dataEvent, namedEvent } from "./sse.js";
/** @import { Format, Json, Scope } from "../types.js" */

/**
 * @typedef {Object} Failure what a record keeps of a ModelError
 * @property {string} message the body of the response
 * @property {number} [status]
 * @property {string | number} [code]
 * @property {number} [retryAfterMs]
 * @property {string} [requestId]
 */

// The codes of a ModelError, in this order: the library gets an HTTP error, it gets an error inside the stream that it
// reads, or it has aborted the request.
const refusedCode = "model_refused";
export const brokeOffCode = "model_broke_off";
export const abortedCode = "model_aborted";

/** A provider that asks for a longer delay gets the next attempt after this time. */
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
   * @param {{ status?: number, transient: boolean, retryAfterMs?: number, requestId?: string }} facts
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
 * Returns the error for a response with an error status. It follows the rules of the SDKs of OpenAI and Anthropic.
 * @param {Response} response
 */
export async function errorOfResponse(response) {
  const { status, headers } = response;
  const body = await response.text().catch(() => "");
  const error = [tryParseJson(body)].flat()[0]?.error;
  const advice = headers.get("x-should-retry");
  return new ModelError(body, {
    status: status >= 400 && status <= 599 ? status : 502,
    transient: advice === "true" || (advice !== "false" && isTransient(status) && error?.code !== "insufficient_quota"),
    retryAfterMs: delayOf(headers, error),
    requestId: headers.get("x-request-id") ?? headers.get("request-id") ?? undefined,
  });
}

/**
 * @param {Headers} headers
 * @param {Json | undefined} error Gemini has the delay in its details
 */
function delayOf(headers, error) {
  const after = headers.get("retry-after") ?? "";
  const detail = objectsIn(error?.details).find(({ retryDelay }) => retryDelay);
  const delays = [
    parseFloat(headers.get("retry-after-ms") ?? ""),
    1000 * Number(after || NaN),
    /[a-z]/i.test(after) ? Date.parse(after) - Date.now() : NaN,
    1000 * parseFloat(detail?.retryDelay),
  ];
  const ms = delays.find(Number.isFinite);
  return ms === undefined ? undefined : Math.ceil(Math.min(Math.max(ms, 0), longestDelayMs));
}

/**
 * Throws if a frame or a body with the status 200 reports an error.
 * @param {Json} frame
 */
export function throwErrorIn(frame) {
  const [choice] = objectsIn(frame.choices);
  const hasFailed = frame.type === "response.failed" || frame.status === "failed" || choice?.finish_reason === "error";
  const found =
    frame.error ||
    frame.response?.error ||
    choice?.error ||
    (frame.type === "error" && frame) ||
    (hasFailed && "the provider reports that the reply has failed");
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
 * Calls a function that reads JSON which has arrived whole. If the function cannot read it, the step makes no further
 * attempt. That would cost the same, and fail again.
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
 * OpenAI and Anthropic have different names for this header.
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
 * Returns the response to a request that is not sent. A library would take an exception for a broken connection.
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
 * Returns the response to a job of a queue whose run or step has ended. After an exception, the library would try again
 * for minutes, and other runs would wait for its slot.
 * @param {Scope} scope
 */
export const runEndedResponse = (scope) =>
  scope.refusals.refuse(undefined, true).catch(() => usageErrorResponse(endedText));

/**
 * Ends the agent with an error, and returns that. A library would catch an exception.
 * @param {Scope} scope
 * @param {string} code
 * @param {string} message
 */
export function failRun(scope, code, message) {
  const error = new RunlogError(code, message);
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
  const found = [tryParseJson(message)].flat()[0]?.error;
  const error = { type: "api_error", code: String(status), message, ...(typeof found === "object" && found) };
  return format === gemini
    ? dataEvent({ error: { ...error, code: status } })
    : namedEvent({ type: "error", sequence_number: 0, error });
}
