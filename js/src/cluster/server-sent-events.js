// Reads server-sent events, and reconnects to another node if a connection breaks. A read has one of three modes:
//
// - Live: the connection stays open, and the node sends each new event.
// - Live in a hidden browser tab: the client polls. Each request returns the events so far, and ends.
// - Not live: the client reads the events so far, and then the read ends.
import { createParser } from "eventsource-parser";
import { RunlogError } from "../errors.js";
import { pause } from "../platform/timers.js";
import { isHidden, onVisibilityChange } from "../platform/tab-visibility.js";
import { textChunks } from "../platform/text-streams.js";
import { checkEventStream } from "./proxy-responses.js";
import { silentMs } from "./request-attempt.js";
/** @import { Nodes } from "../types.js" */

/**
 * The interval at which a hidden tab polls. It keeps no connection open, because with HTTP/1.1 all tabs of a browser
 * share six connections to a node.
 */
const hiddenPollMs = 2000;

/**
 * Yields server-sent events, and reconnects whenever a connection ends. It ends if a node says that there will be no
 * more events (status 204), or if `isComplete` returns true.
 * @param {Nodes} nodes
 * @param {() => string} path returns the path for the next connection, which begins after the last yielded event
 * @param {((isEmpty: boolean) => boolean | Promise<boolean>) | undefined} isComplete is undefined for a live read.
 *   Otherwise it says, after each response without an error, whether all events have come. The end of a response does
 *   not prove that: some proxies also end one normally when it is cut off. `isEmpty` says that the
 *   response had neither events nor comments
 * @param {AbortSignal | undefined} signal
 */
export async function* readWithReconnects(nodes, path, isComplete, signal) {
  const live = !isComplete;
  for (let connectionsSinceEvent = 0; ; connectionsSinceEvent++) {
    // The tab can be hidden or shown at any time, so the mode is chosen for each connection.
    const isHiddenPoll = live && isHidden();
    const staysOpen = live && !isHiddenPoll;
    const stream = await nodes.send(
      path() + (staysOpen ? "" : "&live=false&consistency=linearizable"),
      { headers: { Accept: "text/event-stream" }, signal, patienceMs: Infinity, isTail: staysOpen },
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
      if (staysOpen && isHidden()) attempt.abort(new Error("the tab is hidden"));
    };
    const unlisten = onVisibilityChange(closeIfHidden);
    let isEmpty = true;
    let hasEndedNormally = false;
    const onComment = () => {
      isEmpty = false;
    };
    try {
      closeIfHidden();
      for await (const received of parseEvents(body, attempt, onComment)) {
        connectionsSinceEvent = 0;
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
    nodes.next(attempt.at); // leave the node whose connection has ended
    // Exponential backoff with jitter, up to two seconds.
    await pause(Math.min(2000, 20 * 2 ** connectionsSinceEvent) * (0.5 + Math.random() / 2), signal);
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
 * @param {import("../platform/text-streams.js").Bytes} body
 * @param {{ abort(why: unknown): void }} attempt
 * @param {() => void} onComment is called for a line that begins with ":", which is no event
 */
async function* parseEvents(body, attempt, onComment) {
  const abortAsSilent = () => attempt.abort(new Error("the connection is silent"));
  let timer = setTimeout(abortAsSilent, silentMs);
  /** @type {import("eventsource-parser").EventSourceMessage[]} */
  const messages = [];
  const parser = createParser({ onEvent: (message) => messages.push(message), onComment });
  let id = "";
  try {
    for await (const text of textChunks(body)) {
      clearTimeout(timer);
      parser.feed(text);
      for (const message of messages.splice(0)) {
        id = message.id ?? id;
        yield { id, event: JSON.parse(message.data) };
      }
      timer = setTimeout(abortAsSilent, silentMs);
    }
  } finally {
    clearTimeout(timer);
  }
}
