// A request of the durable fetch to a model can fail: with an HTTP error, with an error inside a reply, or without a
// whole reply. This file turns each of these into a ModelError, which says whether a retry can help. After the last
// attempt, the step stores that error. "The library" is the provider's SDK that has called `fetch`.
import { tryParseJson } from "../json.js";
import { textOf } from "../steps/errors.js";
import { objectsIn } from "./providers/provider-json.js";
/** @import { Json } from "../types.js" */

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
 * Returns the field `error` of a response body. Gemini can wrap the body in a list.
 * @param {string} body
 */
export const errorInBody = (body) => [tryParseJson(body)].flat()[0]?.error;

/** @param {number} status */
const isTransient = (status) => status === 408 || status === 409 || status === 429 || status >= 500;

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
  const reported = errorReportedBy(frame);
  if (!reported) return;
  const error = typeof reported === "object" ? reported : { message: String(reported) };
  const status = statusOf(error);
  throw new ModelError(JSON.stringify({ error }), {
    status,
    transient: isTransient(status),
    retryAfterMs: delayOf(new Headers(), error),
  });
}

/**
 * Returns the error in a frame or a body, as an object or a text. Each provider has its own field for it.
 * @param {Json} frame
 */
function errorReportedBy(frame) {
  const [choice] = objectsIn(frame.choices);
  const error = frame.error || frame.response?.error || choice?.error;
  if (error) return error;
  if (frame.type === "error") return frame;
  const hasFailed = frame.type === "response.failed" || frame.status === "failed" || choice?.finish_reason === "error";
  return hasFailed ? "the provider reports that the reply has failed" : undefined;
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
 * Converts any error, such as that of a broken connection, into a ModelError.
 * @param {any} error
 */
export function asModelError(error) {
  // `fetch` says only "fetch failed". The real reason is in the cause.
  const cause = error?.cause?.errors?.[0] ?? error?.cause;
  const reasons = [error, cause].filter(Boolean).map((link) => link.message || textOf(link));
  return error instanceof ModelError ? error : noReplyError(`no whole reply from the model: ${reasons.join(": ")}`);
}

/**
 * Returns the error for a request that the library has aborted.
 * @param {boolean} hasStream whether the library had got the headers of a stream before it aborted. The error then has
 *   the status 200, from which a later host knows that it must open the stream, too
 */
export function abortedError(hasStream) {
  const status = hasStream ? 200 : undefined;
  const error = new ModelError("the library has aborted the request", { status, transient: false });
  error.code = abortedCode;
  return error;
}

/** @param {{ status?: number }} failure the stored form of an `abortedError` */
export const wasAbortedInStream = ({ status }) => status === 200;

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
