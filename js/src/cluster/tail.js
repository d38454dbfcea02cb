// Reads the events of a run (`tail`) or of a thread (`follow`). Each read keeps its position, so that it resumes after
// a broken connection without losing or repeating an event.
import { runPath, threadPath } from "./api-paths.js";
import { readWithReconnects } from "./server-sent-events.js";
/** @import { Nodes } from "../types.js" */

/**
 * Yields each event of a run after an offset, once and in order. A live read ends with the run. A read that is not live
 * ends when it has yielded all events that the run had at the call.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {{ after?: number, live?: boolean, signal?: AbortSignal, query?: string }} options `query` has further
 *   parameters
 * @returns {AsyncGenerator<{ offset: number, event: any }, void, void>}
 */
export async function* tail(nodes, runId, { after, live = true, signal, query = "" }) {
  let next = Number(after ?? -1) + 1; // `after` can be the string from a Last-Event-ID header
  const path = () => runPath(runId, `/events?from=${next}${query}`);
  /**
   * The offset at which a read that is not live ends. It is read once, after the first response that ends normally.
   * @type {number | undefined}
   */
  let end;
  const isComplete = async () => {
    end ??= await tailOf(nodes, runId, next, signal);
    return next >= end;
  };
  for await (const { id, event } of readWithReconnects(nodes, path, live ? undefined : isComplete, signal)) {
    const offset = Number(id);
    if (offset < next) continue;
    next = offset + 1;
    yield { offset, event };
    if (event.type === "RUN_FINISHED" || event.type === "RUN_ERROR") return;
  }
}

/**
 * Returns the tail of a run, which is the offset of its next event. It throws if the run is deleted.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {number} from the offset of the page that is read for this. It is usually the tail, so the page is empty
 * @param {AbortSignal | undefined} signal
 * @returns {Promise<number>}
 */
async function tailOf(nodes, runId, from, signal) {
  const page = await nodes.json(runPath(runId, `/events?from=${from}&limit=1&consistency=linearizable`), {
    signal,
    patienceMs: Infinity,
  });
  return page.tail;
}

/**
 * Yields the events of a thread after a cursor, one run after the other. If it is live, it does not end by itself.
 * Otherwise it ends when a node has no further event, which suits only a read of the next few events.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {{ after?: string, live?: boolean, signal?: AbortSignal, query?: string }} options the default cursor, "c0.0",
 *   begins with the oldest event
 * @returns {AsyncGenerator<{ cursor: string, event: any }, void, void>}
 */
export async function* follow(nodes, threadId, { after: cursor = "c0.0", live = true, signal, query = "" }) {
  const path = () => threadPath(threadId, `/events?after=${encodeURIComponent(cursor)}${query}`);
  // A read that is not live is complete after an empty response. A node that is stopping still sends its first events,
  // and a node that waits for a leader sends comments. So only a node without further events sends nothing.
  const isComplete = (/** @type {boolean} */ isEmpty) => isEmpty;
  for await (const { id, event } of readWithReconnects(nodes, path, live ? undefined : isComplete, signal)) {
    cursor = id;
    yield { cursor, event };
  }
}
