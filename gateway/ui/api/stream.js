// Streams of the API. They continue where they stopped after a lost connection, after the death of a node, and after a
// time in which the tab was hidden.
import { createParser } from "../libraries/eventsource-parser/eventsource-parser.js";
import { isTemporary, send } from "./request.js";

/**
 * Follows a stream of server-sent events until onEvents returns true.
 *
 * EventSource cannot send an Authorization header, so this reads the stream with fetch. A hidden tab keeps no
 * connection open, because browsers allow only six connections to a node.
 * @param {() => string} path returns the path that continues after the last event
 * @param {(events: {id: string, data: any}[]) => boolean | void} onEvents
 * @param {() => void} [onOpen] is called each time that the stream has connected
 */
export async function follow(path, onEvents, onOpen) {
  for (let wait = minRetryMs; ; wait = Math.min(2 * wait, maxRetryMs)) {
    await visible();
    const stop = new AbortController();
    const hide = () => {
      if (document.hidden) stop.abort();
    };
    document.addEventListener("visibilitychange", hide);
    const abort = () => stop.abort();
    let silence = setTimeout(abort, idleTimeoutMs);
    try {
      const response = await send(path(), { signal: stop.signal, headers: { accept: "text/event-stream" } });
      if (response.status === 204) return; // the end was read before
      onOpen?.();
      for await (const events of eventBatches(/** @type {ReadableStream<Uint8Array>} */ (response.body))) {
        clearTimeout(silence);
        silence = setTimeout(abort, idleTimeoutMs);
        if (events.length === 0) continue;
        wait = minRetryMs;
        if (onEvents(events)) return;
      }
    } catch (e) {
      if (!isTemporary(e)) throw e;
    } finally {
      clearTimeout(silence);
      document.removeEventListener("visibilitychange", hide);
      stop.abort();
    }
    if (document.hidden) continue;
    await new Promise((done) => setTimeout(done, wait));
  }
}

// The pause before a new connection doubles from the first of these to the second.
const minRetryMs = 250;
const maxRetryMs = 5000;
/** The node sends something at least every 15 s, so a stream that is silent for this long is broken. */
const idleTimeoutMs = 20_000;

/**
 * Waits until the tab is visible.
 * @returns {Promise<void>}
 */
export const visible = () =>
  new Promise((done) => {
    const check = () => {
      if (document.hidden) return;
      document.removeEventListener("visibilitychange", check);
      done();
    };
    document.addEventListener("visibilitychange", check);
    check();
  });

/**
 * Reads server-sent events. Events that arrive together are yielded as one array, which is empty for a heartbeat.
 * @param {ReadableStream<Uint8Array>} body
 */
async function* eventBatches(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  /** @type {{id: string, data: any}[]} */
  const events = [];
  const parser = createParser({ onEvent: ({ id = "", data }) => events.push({ id, data: JSON.parse(data) }) });
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    parser.feed(decoder.decode(value, { stream: true }));
    yield events.splice(0);
  }
}
