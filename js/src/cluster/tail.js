// Reads the events of a run or a thread as server-sent events. If a connection breaks, the read resumes at another
// node, without losing or repeating an event.
import { RunlogError } from "../errors.js";
import { pause } from "../platform/timers.js";
import { isHidden, onVisibilityChange } from "../platform/tab-visibility.js";
import { checkEventStream } from "./proxy-responses.js";
import { lineGroups } from "./line-reader.js";
import { runPath, silentMs, threadPath } from "./nodes.js";
/** @import { Nodes } from "../types.js" */

/**
 * With HTTP/1.1, all tabs of a browser share six connections to a node. So a hidden tab keeps none open, and polls at
 * this interval.
 */
const hiddenPollMs = 2000;

/**
 * Yields each event after an offset once and in order, through any node. It ends with the run. If it is not live, it
 * ends when it has yielded all events that the run had at the call.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {{ after?: number, live?: boolean, signal?: AbortSignal, query?: string }} options `query` has further
 *   parameters
 * @returns {AsyncGenerator<{ offset: number, event: any }, void, void>}
 */
export async function* tail(nodes, runId, { after, live = true, signal, query = "" }) {
  let next = Number(after ?? -1) + 1; // Last-Event-ID is a text
  const path = () => runPath(runId, `/events?from=${next}${query}`);
  /**
   * Where a read that is not live ends: the run's tail after the first response that has ended normally.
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
 * Returns the tail of a run, and throws if the run is deleted.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {number} from where the page begins. It is usually the tail, so the page is empty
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
 * @param {{ after?: string, live?: boolean, signal?: AbortSignal, query?: string }} options
 * @returns {AsyncGenerator<{ cursor: string, event: any }, void, void>}
 */
export async function* follow(nodes, threadId, { after: cursor = "c0.0", live = true, signal, query = "" }) {
  const path = () => threadPath(threadId, `/events?after=${encodeURIComponent(cursor)}${query}`);
  // A node sends its first events before it checks whether it must stop, and it sends comments only while it waits for
  // a leader. So an empty response means that there are no more events.
  const isComplete = (/** @type {boolean} */ isEmpty) => isEmpty;
  for await (const { id, event } of readWithReconnects(nodes, path, live ? undefined : isComplete, signal)) {
    cursor = id;
    yield { cursor, event };
  }
}

/**
 * Yields server-sent events, and reconnects whenever a connection ends. It ends if a node says that there are no more
 * events, or if the read is complete.
 * @param {Nodes} nodes
 * @param {() => string} path says where the next connection begins
 * @param {((isEmpty: boolean) => boolean | Promise<boolean>) | undefined} isComplete is given for a read that is not
 *   live. It is called after each response that has ended normally, because older nodes and some proxies also end a
 *   response normally when it is cut off. An empty response has neither events nor comments
 * @param {AbortSignal | undefined} signal
 */
async function* readWithReconnects(nodes, path, isComplete, signal) {
  const live = !isComplete;
  for (let idleConnections = 0; ; idleConnections++) {
    const polls = live && isHidden();
    const stream = await nodes.send(
      path() + (live && !polls ? "" : "&live=false&consistency=linearizable"),
      { headers: { Accept: "text/event-stream" }, signal, patienceMs: Infinity },
      async (response, attempt) => {
        await checkEventStream(response);
        return response.status === 204 ? null : { body: response.body, attempt: attempt.keep() };
      },
    );
    if (!stream) return; // the run has ended, and there are no more events
    const { body, attempt } = stream;
    if (!body) {
      attempt.release();
      throw new TypeError(
        "the response of this fetch has no body that streams. Give runlog another one with the option fetch",
      );
    }
    const leaveIfHidden = () => {
      if (live && !polls && isHidden()) attempt.abort(new Error("the tab is hidden"));
    };
    const unlisten = onVisibilityChange(leaveIfHidden);
    let isEmpty = true;
    let hasEnded = false;
    const onComment = () => {
      isEmpty = false;
    };
    try {
      leaveIfHidden();
      for await (const received of parseEvents({ body, attempt }, onComment)) {
        idleConnections = 0;
        isEmpty = false;
        yield received;
      }
      hasEnded = true;
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof RunlogError) throw error;
    } finally {
      unlisten();
      attempt.release();
    }
    if (hasEnded && (await isComplete?.(isEmpty))) return;
    if (polls) {
      await untilNextPoll(signal);
      continue;
    }
    nodes.next(attempt.at);
    // Exponential backoff with jitter, up to two seconds.
    await pause(Math.min(2000, 20 * 2 ** idleConnections) * (0.5 + Math.random() / 2), signal);
  }
}

/**
 * Waits until the next poll of a hidden tab, or until the tab becomes visible.
 * @param {AbortSignal | undefined} signal
 */
function untilNextPoll(signal) {
  if (!isHidden()) return undefined;
  let unlisten = () => {};
  const timeout = pause(hiddenPollMs, signal);
  const becameVisible = new Promise((resolve) => {
    unlisten = onVisibilityChange(resolve);
  });
  return Promise.race([timeout, becameVisible]).finally(unlisten);
}

/**
 * Parses server-sent events. It aborts a connection that is silent for too long.
 * @param {{ body: import("./line-reader.js").Bytes, attempt: { abort(why: unknown): void } }} stream
 * @param {() => void} onComment
 */
async function* parseEvents({ body, attempt }, onComment) {
  const abortAsSilent = () => attempt.abort(new Error("the connection is silent"));
  let timer = setTimeout(abortAsSilent, silentMs);
  let id = "";
  try {
    for await (const lines of lineGroups(body)) {
      clearTimeout(timer);
      for (const line of lines) {
        if (line.startsWith("id:")) id = line.slice("id:".length).trim();
        else if (line.startsWith("data:")) yield { id, event: JSON.parse(line.slice("data:".length)) };
        else if (line.startsWith(":")) onComment();
      }
      timer = setTimeout(abortAsSilent, silentMs);
    }
  } finally {
    clearTimeout(timer);
  }
}
