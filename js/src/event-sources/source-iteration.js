// Instead of using steps, an agent can return a source of AG-UI events: an iterable, an async iterable or a web stream.
// This module recognizes such sources, and reads one as a single run.
/** @import { SourceUsage } from "../usage/source-usage.js" */

/**
 * Returns the iterator of a source.
 * @param {any} source
 * @returns {AsyncIterator<any> | Iterator<any>}
 */
export function iterate(source) {
  if (source?.[Symbol.asyncIterator]) return source[Symbol.asyncIterator]();
  if (source?.[Symbol.iterator] && typeof source !== "string") return source[Symbol.iterator]();
  if (source?.getReader) return readerOf(source);
  throw new TypeError("the source is not an iterable or a stream of AG-UI events");
}

/** The types of AG-UI events. */
const eventType = /^((RUN|STEP|TEXT_MESSAGE|TOOL_CALL|REASONING|STATE|MESSAGES|ACTIVITY|SUBAGENT)_[A-Z_]+|CUSTOM|RAW)$/;

/**
 * Reports whether what an agent has returned is a source of events, and not a result.
 * @param {any} value
 */
export function isSource(value) {
  if (Array.isArray(value)) return value.length > 0 && value.every((item) => eventType.test(item?.type));
  return Boolean(value?.[Symbol.asyncIterator] || value?.getReader || (value?.[Symbol.iterator] && value.next));
}

/**
 * Reports whether an agent has returned something that cannot be read as events. This is not just `!isSource(value)`:
 * any collection whose items all have a `type` can be read as events, even an empty one, or one with unknown types.
 * @param {any} value
 */
export function isResult(value) {
  if (isSource(value)) return false;
  const isCollection = typeof value === "object" && value?.[Symbol.iterator];
  return !isCollection || [...value].some((item) => typeof item?.type !== "string");
}

/**
 * Iterates a web stream. The streams of some browsers are not iterable.
 * @param {ReadableStream<any>} stream
 * @returns {AsyncIterator<any>}
 */
function readerOf(stream) {
  const reader = stream.getReader();
  return {
    next: () => /** @type {Promise<any>} */ (reader.read()),
    return: async () => {
      await reader.cancel();
      return { done: true, value: undefined };
    },
  };
}

/**
 * Yields the events of a source as exactly one run. An agent may send a RUN_STARTED and a RUN_FINISHED for each call of
 * its model. Only the first RUN_STARTED and the last RUN_FINISHED count, and they get the ids of the run.
 * @param {AsyncIterator<any> | Iterator<any>} events
 * @param {{ runId: string, threadId: string }} ids
 * @param {{ tenant: import("../cluster/tenant.js").Tenant, begun: boolean, input?: Record<string, unknown>,
 *   usage: SourceUsage }} options
 *   `tenant.sent` and `tenant.sentEvent` add the tenant's prefix to the ids in an event. `begun` says that RUN_STARTED
 *   is in the log
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* asOneRun(events, { runId, threadId }, { tenant, begun, input, usage }) {
  const ids = { threadId, runId };
  /** @param {any} [event] */
  const start = (event) => ({ type: "RUN_STARTED", ...tenant.sent(event), ...(input && { input }), ...ids });
  /** The last RUN_FINISHED so far. It is held back until the source ends. */
  let finished;
  for (;;) {
    const { done, value: event } = await events.next();
    if (done) break;
    const type = event?.type;
    if (!begun) yield start(type === "RUN_STARTED" ? event : undefined);
    begun = true;
    usage.add(event);
    if (type === "RUN_ERROR") {
      yield* usage.lastEvents(tenant.sentEvent(event));
      return;
    }
    if (type === "RUN_FINISHED") finished = event;
    else if (type !== "RUN_STARTED") yield tenant.sentEvent(event);
  }
  if (!begun) yield start();
  yield* usage.lastEvents({ type: "RUN_FINISHED", ...finished, ...ids });
}
