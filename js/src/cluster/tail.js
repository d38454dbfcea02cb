import { RunlogError } from "../error.js";
import { pause } from "../platform/pause.js";
import { isHidden, onVisibilityChange } from "../platform/visibility.js";
import { checkEvents } from "./foreign.js";
import { lineGroups } from "./lines.js";
import { runPath, silentMs, threadPath } from "./nodes.js";
/** @import { Nodes } from "../types.js" */

/** With HTTP/1.1, all tabs of a browser share six connections to a node. So a hidden tab keeps none, and asks this often. */
const hiddenPollMs = 2000;

/**
 * tail yields each event after an offset once and in order, through any node. It ends with the run.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {{ after?: number, live?: boolean, signal?: AbortSignal, query?: string }} options `query` has further parameters
 * @returns {AsyncGenerator<{ offset: number, event: any }, void, void>}
 */
export async function* tail(nodes, runId, { after, live = true, signal, query = "" }) {
  let next = Number(after ?? -1) + 1; // Last-Event-ID is a text
  const path = () => runPath(runId, `/events?from=${next}${query}`);
  for await (const { id, event } of connections(nodes, path, live, signal)) {
    const offset = Number(id);
    if (offset < next) continue;
    next = offset + 1;
    yield { offset, event };
    if (event.type === "RUN_FINISHED" || event.type === "RUN_ERROR") return;
  }
}

/**
 * follow yields the events of a thread after a cursor, one run after the other. If it is live, it does not end by itself.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {{ after?: string, live?: boolean, signal?: AbortSignal, query?: string }} options
 * @returns {AsyncGenerator<{ cursor: string, event: any }, void, void>}
 */
export async function* follow(nodes, threadId, { after: cursor = "c0.0", live = true, signal, query = "" }) {
  const path = () => threadPath(threadId, `/events?after=${encodeURIComponent(cursor)}${query}`);
  for await (const { id, event } of connections(nodes, path, live, signal)) {
    cursor = id;
    yield { cursor, event };
  }
}

/**
 * connections yields the events of one connection after the other. It ends if a node has no more events, or with the first
 * connection if that is not live.
 * @param {Nodes} nodes
 * @param {() => string} path says where the next connection begins
 * @param {boolean} live
 * @param {AbortSignal | undefined} signal
 */
async function* connections(nodes, path, live, signal) {
  for (let idle = 0; ; idle++) {
    const polls = live && isHidden();
    const stream = await nodes.send(path() + (live && !polls ? "" : "&live=false&consistency=linearizable"), { headers: { Accept: "text/event-stream" }, signal, patienceMs: Infinity }, async (response, attempt) => {
      await checkEvents(response);
      return response.status === 204 || !response.body ? null : { body: response.body, attempt: attempt.keep() };
    });
    if (!stream) return; // the run has ended, and there are no more events
    const leaveIfHidden = () => live && !polls && isHidden() && stream.attempt.abort(new Error("the tab is hidden"));
    const unlisten = onVisibilityChange(leaveIfHidden);
    try {
      leaveIfHidden();
      for await (const received of events(stream)) {
        idle = 0;
        yield received;
      }
      if (!live) return;
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof RunlogError) throw error;
    } finally {
      unlisten();
      stream.attempt.release();
    }
    if (polls) {
      await untilNextPoll(signal);
      continue;
    }
    nodes.next(stream.attempt.at);
    await pause(Math.min(2000, 20 * 2 ** idle) * (0.5 + Math.random() / 2), signal);
  }
}

/** untilNextPoll ends early if the tab is shown. @param {AbortSignal | undefined} signal */
function untilNextPoll(signal) {
  let unlisten = () => {};
  return isHidden() && Promise.race([pause(hiddenPollMs, signal), new Promise((shown) => (unlisten = onVisibilityChange(shown)))]).finally(unlisten);
}

/**
 * events reads server-sent events.
 * @param {{ body: import("./lines.js").Bytes, attempt: { abort(why: unknown): void } }} stream
 */
async function* events({ body, attempt }) {
  const silent = () => attempt.abort(new Error("the connection is silent"));
  let timer = setTimeout(silent, silentMs);
  let id = "";
  try {
    for await (const lines of lineGroups(body)) {
      clearTimeout(timer);
      for (const line of lines) {
        if (line.startsWith("id:")) id = line.slice(3).trim();
        else if (line.startsWith("data:")) yield { id, event: JSON.parse(line.slice(5)) };
      }
      timer = setTimeout(silent, silentMs);
    }
  } finally {
    clearTimeout(timer);
  }
}
