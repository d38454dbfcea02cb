// Reads the events of a run (`tail`) or of a thread (`follow`) as server-sent events. If a connection breaks, the read
// resumes at another node, without losing or repeating an event. A read has one of three modes:
//
// - Live: the connection stays open, and the node sends each new event.
// - Live in a hidden browser tab: the client polls. Each request returns the events so far, and ends.
// - Not live: the client reads the events so far, and then the read ends.
import { RunlogError } from "../errors.js";
import { pause } from "../platform/timers.js";
import { isHidden, onVisibilityChange } from "../platform/tab-visibility.js";
import { checkEventStream } from "./proxy-responses.js";
import { lineGroups } from "./line-reader.js";
import { runPath, silentMs, threadPath } from "./nodes.js";
/** @import { Nodes } from "../types.js" */

/**
 * The interval at which a hidden tab polls. It keeps no connection open, because with HTTP/1.1 all tabs of a browser
 * share six connections to a node.
 */
const hiddenPollMs = 2000;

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
 * @param {{ after?: string, live?: boolean, signal?: AbortSignal, query?: string }} options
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

/**
 * Yields server-sent events, and reconnects whenever a connection ends. It ends if a node says that there will be no
 * more events (status 204), or if `isComplete` returns true.
 * @param {Nodes} nodes
 * @param {() => string} path returns the path for the next connection, which begins after the last yielded event
 * @param {((isEmpty: boolean) => boolean | Promise<boolean>) | undefined} isComplete is undefined for a live read.
 *   Otherwise it says, after each response without an error, whether all events have come. The end of a response does
 *   not prove that: older nodes and some proxies also end one normally when it is cut off. `isEmpty` says that the
 *   response had neither events nor comments
 * @param {AbortSignal | undefined} signal
 */
async function* readWithReconnects(nodes, path, isComplete, signal) {
  const live = !isComplete;
  // `idleConnections` counts the connections since the last event, for the backoff.
  for (let idleConnections = 0; ; idleConnections++) {
    // The mode of a live read is chosen for each connection, because the tab can be hidden or shown at any time.
    const isHiddenPoll = live && isHidden();
    const stream = await nodes.send(
      path() + (live && !isHiddenPoll ? "" : "&live=false&consistency=linearizable"),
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
    // If the tab is hidden while a live connection is open, this closes it. The next request is then a poll.
    const closeIfHidden = () => {
      if (live && !isHiddenPoll && isHidden()) attempt.abort(new Error("the tab is hidden"));
    };
    const unlisten = onVisibilityChange(closeIfHidden);
    let isEmpty = true;
    // A comment is a line of the stream that begins with ":". It is no event, but the response is then not empty.
    let hasEndedNormally = false;
    const onComment = () => {
      isEmpty = false;
    };
    try {
      closeIfHidden();
      for await (const received of parseEvents({ body, attempt }, onComment)) {
        idleConnections = 0;
        isEmpty = false;
        yield received;
      }
      hasEndedNormally = true;
    } catch (error) {
      // A broken connection is no failure: the loop reconnects.
      signal?.throwIfAborted();
      if (error instanceof RunlogError) throw error;
    } finally {
      unlisten();
      attempt.release();
    }
    if (hasEndedNormally && (await isComplete?.(isEmpty))) return;
    if (isHiddenPoll) {
      await untilNextPoll(signal);
      continue;
    }
    // Try the next node.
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
 * Parses server-sent events. It aborts the connection if nothing arrives for `silentMs`.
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
