// `Nodes.send` (nodes.js) tries a request at one node after another, and each such try is an attempt. A
// `RequestAttempt` has the timeouts of one try, and aborts it.
import { onAbort } from "../platform/abort-signals.js";
/** @import { HttpResponse } from "./nodejs-http.js" */

/** A response that is silent for longer than this is dead. In a stream of events, nodes send something every 15 s. */
export const silentMs = 20_000;
const releasedError = new Error("the stream is no longer needed");

/** One request to one node. It ends when the caller's signal aborts, or when no response comes in time. */
export class RequestAttempt {
  /**
   * The controller of `signal`, created at its first use. A request through Node.js's `http` uses `onAbort` instead.
   * @type {AbortController | undefined}
   */
  #controller;
  /** @type {{ why: unknown } | undefined} */
  #aborted;
  /**
   * The code that sends the request can set this function, which must then end the request.
   * @type {((why: unknown) => void) | undefined}
   */
  onAbort;
  /** Whether the response has not begun in time. */
  late = false;
  #timer;
  #stopListening;

  /**
   * @param {AbortSignal | undefined} caller the signal of the whole request
   * @param {number} ms the time within which the response must begin
   * @param {number} at the index of the node in the client's list of addresses
   * @param {boolean | undefined} polls whether this is a long poll, which would notice a dead node only late. `send`
   *   aborts it when another request gets no response from that node
   */
  constructor(caller, ms, at, polls) {
    this.at = at;
    this.polls = polls;
    this.#timer = setTimeout(() => {
      this.late = true;
      this.abort(new Error(`no response within ${ms} ms`));
    }, ms);
    this.#stopListening = onAbort(caller, (why) => this.abort(why));
  }

  get signal() {
    this.throwIfAborted();
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  throwIfAborted() {
    if (this.#aborted) throw this.#aborted.why;
  }

  /** @param {unknown} why */
  abort(why) {
    this.#aborted ??= { why };
    this.#controller?.abort(why);
    this.onAbort?.(why);
  }

  /**
   * Reads a response, for as long as its bytes keep arriving.
   * @param {HttpResponse} response
   */
  async textOf(response) {
    // A program's own `fetch` can read the body, and replace `text`.
    const isUsed = "bodyUsed" in response && response.bodyUsed;
    const reader = isUsed ? undefined : response.body?.getReader?.();
    const chunks = [];
    for (;;) {
      clearTimeout(this.#timer);
      // Without a stream, no progress is visible. Then the timeout depends on the size, which is 4 MB if it is unknown.
      const ms = reader ? silentMs : transferTimeoutMs(Number(response.headers.get("Content-Length") ?? 4e6));
      this.#timer = setTimeout(() => this.abort(new Error(`the response has stalled for ${ms} ms`)), ms);
      if (!reader) return response.text(); // the `fetch` of React Native has no streams
      const { done, value } = await reader.read();
      if (value) chunks.push(value);
      if (done) return decodeAll(chunks);
    }
  }

  /** Keeps the attempt open after `send` has returned, for a stream. The caller then ends it with `release`. */
  keep() {
    clearTimeout(this.#timer);
    // `send` calls `answered` when it returns. That must not stop the listener of an attempt that stays open.
    this.answered = () => {};
    return this;
  }

  /** Ends an attempt that `keep` has kept open. */
  release() {
    this.#stopListening();
    this.abort(releasedError);
  }

  /** Stops the timeout and the listener, because `send` is done with this attempt. */
  answered() {
    clearTimeout(this.#timer);
    this.#stopListening();
  }
}

/**
 * Returns the timeout of a transfer whose progress is not visible. A large transfer must reach 64 kB/s.
 * @param {number} bytes
 * @param {number} [baseMs] the timeout of an empty transfer
 */
export const transferTimeoutMs = (bytes, baseMs = 15_000) => Math.round(baseMs + bytes / 64);

/**
 * Returns the text of a body. Most bodies have one chunk, which Node.js can decode without a streaming decoder.
 * @param {Uint8Array[]} chunks
 */
function decodeAll(chunks) {
  const decoder = new TextDecoder();
  return chunks.map((chunk, at) => decoder.decode(chunk, { stream: at < chunks.length - 1 })).join("");
}
