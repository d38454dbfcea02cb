// Finds the outcome of a write that a proxy has rejected, for example as too large. The proxy knows nothing about
// earlier attempts of that write. Only a node can say whether one of them was carried out.
//
// Each append has a "producer number", a sequence number by which a node recognizes a retry.
import { RunlogError, hasCode } from "../errors.js";
/** @import { Child } from "../steps/child-calls.js" */

/**
 * @template T
 * @typedef {(rejection: RunlogError, isUnknown: boolean) => Promise<T | undefined>} LookUp queries a node about a write
 *   without sending its content. It resolves with the write's response if that was carried out, and with undefined if
 *   it never will be
 */

/** No run has this tail, so an append that expects it writes nothing. */
const impossibleTail = String(Number.MAX_SAFE_INTEGER);
/**
 * A small append that is sent instead of the rejected one, with the same producer number. If it is stored, it acts as a
 * fence: the number is used up, so a delayed attempt of the rejected append can no longer be stored.
 */
const fence = '[{"type":"RAW","source":"runlog","event":{"omitted":"an append that a proxy has rejected"}}]';

/**
 * The error of a rejected `run.call`, which starts a child run, if its outcome is unknown: an earlier attempt can still
 * create the child. Only the end of the run prevents that, so its step must not fail.
 */
export class CallInDoubt extends RunlogError {}

/**
 * Ends a request that a proxy has rejected permanently. It returns the response if an earlier attempt was carried out.
 * It throws the rejection only if the request was certainly not carried out.
 * @template T
 * @param {RunlogError} rejection
 * @param {boolean} isUnknown whether an attempt has ended with an unknown outcome
 * @param {LookUp<T> | undefined} lookUp
 * @returns {Promise<T>}
 */
export async function resolveRejection(rejection, isUnknown, lookUp) {
  const errorWithoutLookUp = isUnknown ? unknownOutcomeError(rejection) : rejection;
  if (!lookUp) throw errorWithoutLookUp;
  const response = await lookUp(rejection, isUnknown).catch((error) => {
    // The proxy can reject the look-up, too. Then nothing more is known than without it.
    const isLookUpRejected = !(error instanceof CallInDoubt) && hasCode(error, "too_large");
    return Promise.reject(isLookUpRejected ? errorWithoutLookUp : error);
  });
  if (!response) throw rejection;
  return response;
}

/**
 * Returns the look-up for an append. It sends the `fence` event with the append's producer number. If the node reports
 * `producer_conflict`, the number is used up, so the append was carried out.
 *
 * With `isUnknown`, the fence is meant to be stored. Otherwise it is only a probe, with an impossible expected offset.
 * A probe works because a node checks the producer number before the offset.
 * @param {(init: import("./nodes.js").Init) => Promise<any>} post sends a request to the events of the run
 * @param {Record<string, string>} headers of the append
 * @param {((tail: number) => void) | undefined} onFence gets the run's new tail if the fence was stored
 * @returns {LookUp<{ tail: number }>}
 */
export const lookUpAppend = (post, headers, onFence) => async (rejection, isUnknown) => {
  /**
   * Sends the fence, and resolves with the response, or with the problem of an expected conflict. Unless `writes`
   * is set, the request expects an impossible offset, so it only probes, and stores nothing.
   * @param {Record<string, string>} headers
   */
  const sendFence = (headers, writes = false) =>
    post({ body: fence, headers: writes ? headers : { ...headers, "Expected-Offset": impossibleTail } }).catch(
      (error) => {
        if (hasCode(error, "producer_conflict", "offset_conflict", "run_ended")) return error.problem;
        // The fence is invalid as the first event of a run, which must be RUN_STARTED. So the outcome stays unknown.
        throw hasCode(error, "invalid_event") ? unknownOutcomeError(rejection) : error;
      },
    );
  // A success has no `code`. Only the problem of a conflict has one.
  const response = await sendFence(headers, isUnknown);
  const isFenceStored = !response.code;
  if (isFenceStored) onFence?.(response.tail);
  if (response.code !== "producer_conflict") return undefined;
  // The append was carried out, and its response needs the run's tail. Probe again without the producer headers. The
  // node then reports `offset_conflict` with the tail, or `run_ended` with the offset of the last event.
  const { tail, terminalOffset } = await sendFence({ "Run-Epoch": headers["Run-Epoch"] });
  return { tail: tail ?? terminalOffset + 1 };
};

/**
 * Returns the look-up for calls of children. It sends their keys with an invalid input. So the node creates no child,
 * and responds with those that exist.
 * @param {(init: { json: unknown }) => Promise<{ calls: Child[] }>} post sends a request to the calls of the run
 * @param {string[]} keys
 * @returns {LookUp<{ calls: Child[] }>}
 */
export const lookUpChildCalls =
  (post, keys) =>
  async ({ code, message }, isUnknown) => {
    const unknownOutcome = new CallInDoubt(code, `${message}, but an earlier attempt may still create the child`);
    // `false` is the invalid input.
    const { calls } = await post({ json: { calls: keys.map((key) => ({ key, input: false })) } }).catch((error) =>
      Promise.reject(isUnknown && hasCode(error, "too_large") ? unknownOutcome : error),
    );
    // The node reports a child that it could not create as ended, but without the time of an end.
    const exists = (/** @type {typeof calls[0]} */ { ended, endedAt }) => !ended || endedAt !== undefined;
    // A child is missing, but an attempt with an unknown outcome can still create it.
    if (isUnknown && !calls.every(exists)) throw unknownOutcome;
    if (!calls.some(exists)) return undefined;
    // Some children exist. The others get the proxy's rejection as their error.
    return { calls: calls.map((call) => (exists(call) ? call : { ...call, error: `${code}: ${message}` })) };
  };

/** @param {RunlogError} rejection */
const unknownOutcomeError = (rejection) =>
  new RunlogError("unreachable", `${rejection.message}, but an earlier attempt may have been carried out`, {
    cause: rejection,
  });
