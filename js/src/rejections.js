// A proxy that rejects a write knows nothing about the earlier attempts of that write. Only a node can say whether one was carried out.
import { RunlogError, hasCode } from "./error.js";

/**
 * @template T
 * @typedef {(rejection: RunlogError) => Promise<T | undefined>} LookUp asks a node about a write without sending its content. It
 * resolves with the answer to the write if that was carried out
 */

/** No run has this tail, so an append that expects it writes nothing. */
const noTail = String(Number.MAX_SAFE_INTEGER);

/**
 * settle ends a request that a proxy has rejected for good. It throws the rejection only if the request was not carried out.
 * @template T
 * @param {RunlogError} rejection
 * @param {boolean} isUnknown whether an attempt has ended without an outcome
 * @param {LookUp<T> | undefined} lookUp
 * @returns {Promise<T>}
 */
export async function settle(rejection, isUnknown, lookUp) {
  const withoutNode = isUnknown ? unknown(rejection) : rejection;
  if (!lookUp) throw withoutNode;
  const answer = await lookUp(rejection).catch((error) => Promise.reject(hasCode(error, "too_large") ? withoutNode : error));
  if (!answer) throw rejection;
  return answer;
}

/**
 * lookUpAppend sends other events with the producer number of an append. A node checks that number before the expected offset.
 * If an attempt arrives even later, the next append gets `producer_conflict`, and another host continues with what is stored.
 * @param {(init: import("./nodes.js").Init) => Promise<any>} post sends a request to the events of the run
 * @param {Record<string, string>} headers of the append
 * @returns {LookUp<{ tail: number }>}
 */
export const lookUpAppend = (post, headers) => async (rejection) => {
  /** @param {Record<string, string>} headers */
  const ask = (headers) => post({ body: '[{"type":"CUSTOM","name":"runlog.probe","value":null}]', headers: { ...headers, "Expected-Offset": noTail } }).catch((error) => {
    if (hasCode(error, "producer_conflict", "offset_conflict", "run_ended")) return error.problem;
    throw hasCode(error, "too_large") ? unknown(rejection) : error; // `settle` does not know of an attempt in a shared request
  });
  if ((await ask(headers)).code !== "producer_conflict") return undefined;
  const { tail, terminalOffset } = await ask({ "Run-Epoch": headers["Run-Epoch"] });
  return { tail: tail ?? terminalOffset + 1 };
};

/**
 * lookUpCalls sends calls with an input that a node rejects. So it creates no child, and answers with those that exist.
 * @param {(init: { json: unknown }) => Promise<{ calls: import("./steps/calls.js").Child[] }>} post sends a request to the calls of the run
 * @param {string[]} keys
 * @returns {LookUp<{ calls: import("./steps/calls.js").Child[] }>}
 */
export const lookUpCalls = (post, keys) => async ({ code, message }) => {
  const { calls } = await post({ json: { calls: keys.map((key) => ({ key, input: false })) } });
  const exists = (/** @type {typeof calls[0]} */ { ended, endedAt }) => !ended || endedAt !== undefined;
  return calls.some(exists) ? { calls: calls.map((call) => (exists(call) ? call : { ...call, error: `${code}: ${message}` })) } : undefined;
};

/** @param {RunlogError} rejection */
const unknown = (rejection) => new RunlogError("unreachable", `${rejection.message}, but an earlier attempt may have been carried out`, { cause: rejection });
