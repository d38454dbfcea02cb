// The step of a model call has failed, on this host or on an earlier one. This file gives the provider's library (its
// SDK) the stored failure in the form in which it happened: as an abort, as an error inside the stream, or as an error
// response. So the library behaves the same on every host.
import { abortWith } from "../platform/abort-signals.js";
import { pause } from "../platform/timers.js";
import { blame, blamedFor } from "../records/error-origins.js";
import { StepFailed } from "../steps/errors.js";
import { errorEventFor, requestIdHeaders, responseFor, runEndedResponse } from "./failure-reporting.js";
import { abortedCode, brokeOffCode, noReplyError, wasAbortedInStream } from "./model-error.js";
/** @import { Cause, ModelRequest } from "../types.js" */
/** @import { CallContext } from "./model-call.js" */

/**
 * @typedef {Object} ChosenStep the step of a model call
 * @property {string} name
 * @property {number} earlierDurationMs how long its last attempt has run on an earlier host, or 0
 */

/** A new host waits this much longer than the earlier one for the library to abort a request. */
const abortGraceMs = 1000;

/**
 * Gives the library the failure of a step. It throws what the library should get as an exception.
 * @param {CallContext} context
 * @param {ChosenStep} step
 * @param {unknown} error anything but a StepFailed means that the run has stopped
 */
export async function deliverFailure(context, step, error) {
  const { scope, request, library } = context;
  if (!(error instanceof StepFailed)) {
    // A queue of requests, such as a rate limiter, can still wait for this request, and so block other runs. A response
    // lets the queue go on, while an exception would make the library retry.
    if (blocksQueueAfterEnd(context)) return library.respond(await runEndedResponse(scope));
    throw error;
  }
  const failure = failureIn(error, request);
  if (failure.code === abortedCode) return replayAbort(context, step, wasAbortedInStream(failure));
  if (failure.code === brokeOffCode)
    return library.writeStream([errorEventFor(failure, request.format)], requestIdHeaders(failure));
  const response = responseFor(failure);
  for (const name of blamedFor(error) ?? []) blame(response.headers, name);
  library.respond(response);
}

/**
 * A program can send the model requests of all its runs through one queue, such as a rate limiter. This reports whether
 * a request still waits for a response, although its run or step is over. It can then block the other runs.
 * @param {CallContext} context
 */
const blocksQueueAfterEnd = ({ library, scope }) => !library.hasStream && (scope.isStopped || scope.ended);

/**
 * Returns the stored ModelError. Any other cause means that the step itself has failed, which becomes a 500.
 * @param {StepFailed} error
 * @param {ModelRequest} request
 */
function failureIn(error, request) {
  const cause = /** @type {Cause} */ (error.cause);
  if (cause.name === "ModelError") return cause;
  const failure = noReplyError(error.message, 500);
  if (request.streams) failure.code = brokeOffCode;
  return failure;
}

/**
 * Replays a request that the library aborted on an earlier host. An SDK takes an abort that it has not caused itself
 * for a timeout, and retries. So there are two cases:
 *   - The library did not retry on the earlier host, and must not do so now. This waits until it aborts again.
 *   - The library did retry, and must do so again. This throws at once.
 * @param {CallContext} context
 * @param {ChosenStep} step
 * @param {boolean} hadStream whether the library had got the headers of a stream
 */
async function replayAbort({ scope, library }, step, hadStream) {
  const { signal } = library.abortController;
  if (hadStream) library.openStream();
  // A retry shows as one more recorded step with the same name.
  const wasRetried = !hadStream && scope.past.attemptsOf(scope.nextName(step.name)) > 0;
  if (!wasRetried) {
    const unfollow = abortWith(scope.signal, library.abortController);
    await pause(step.earlierDurationMs + abortGraceMs, signal).finally(unfollow);
  }
  throw signal.aborted ? signal.reason : new DOMException("The request was aborted on an earlier host.", "AbortError");
}
