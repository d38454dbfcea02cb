// An adapter of TanStack AI talks to one provider of models, and streams each reply as chunks (AG-UI events). This file
// reads such a stream and its last chunk, which has the token usage or the error.
import { iterate } from "../event-sources/source-iteration.js";
import { unlessAborted } from "../platform/timers.js";

/**
 * @typedef {Object} Failure how a call of the model has failed
 * @property {unknown} error
 * @property {any} [chunk] the RUN_ERROR that reports it. It is missing if the error was thrown
 */

/**
 * Yields the chunks of an adapter, and throws as soon as the signal aborts, even if the adapter ignores the signal.
 * @param {AsyncIterable<any> | Iterable<any>} chunks
 * @param {AbortSignal} signal
 */
export async function* untilAborted(chunks, signal) {
  const iterator = iterate(chunks);
  try {
    for (;;) {
      const next = await unlessAborted(Promise.resolve(iterator.next()), signal);
      if (next.done) break;
      yield next.value;
    }
  } finally {
    await unlessAborted(Promise.resolve(iterator.return?.()), signal);
  }
}

/** @param {any} chunk */
export const isEnd = ({ type }) => type === "RUN_FINISHED" || type === "RUN_ERROR";

/**
 * Returns the error of a RUN_ERROR. That chunk has no field for the HTTP status. TanStack's adapters have it in the
 * code, at the start of the message, or in the provider's JSON inside the message.
 * @param {any} chunk
 */
export function errorOf(chunk) {
  const { message = chunk.error?.message, code = chunk.error?.code } = chunk;
  const match = /^([45]\d\d)$/.exec(code) ?? /^([45]\d\d) /.exec(message) ?? /"code": ?([45]\d\d)\b/.exec(message);
  const status = match?.[1];
  return Object.assign(new Error(message), { code }, status ? { status: Number(status) } : {});
}

/**
 * Returns a failure if a reply lacks its last chunk. It has the form that TanStack's adapters for OpenAI use.
 * @param {any[]} chunks
 * @param {any} options of the call
 * @returns {Failure | undefined}
 */
export function failureIfIncomplete(chunks, options) {
  if (chunks.some(isEnd)) return undefined;
  const { runId, threadId } = options;
  const error = new Error("the reply of the model ended before it was complete");
  return { error, chunk: { type: "RUN_ERROR", runId, threadId, message: error.message, code: "incomplete-stream" } };
}

/**
 * Returns an adapter in which some methods are replaced.
 * @param {any} adapter
 * @param {Record<string | symbol, unknown>} methods
 */
export const withMethods = (adapter, methods) =>
  new Proxy(adapter, {
    get(_, name) {
      if (Object.hasOwn(methods, name)) return methods[name];
      return typeof adapter[name] === "function" ? adapter[name].bind(adapter) : adapter[name];
    },
  });
