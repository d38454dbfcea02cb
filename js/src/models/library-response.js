// The response that the durable fetch gives to the provider's library (its SDK), for one request.
//
// The library gets the body only when the whole reply is stored, because it cannot take back half a reply, and would
// start tools. But it gets the headers of a stream at once, because the timeouts of the SDKs end there. So a stream is
// opened early, and written in one go later.
import { sharedController } from "../platform/abort-signals.js";

export class LibraryResponse {
  /** Aborts when the library aborts the request, or cancels the stream. */
  abortController = sharedController();
  /**
   * The headers of the open stream. They are from the first attempt that has got a response.
   * @type {Record<string, string> | undefined}
   */
  streamHeaders;
  /** @type {ReadableStreamDefaultController<Uint8Array> | undefined} */
  #stream;
  #isStreamCancelled = false;
  /** @type {(response: Response) => void} */
  #resolve = () => {};
  /** @type {(error: unknown) => void} */
  #reject = () => {};

  constructor() {
    /**
     * What the library's call of `fetch` returns.
     * @type {Promise<Response>}
     */
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** Whether the library has got the headers of a stream, so that only the stream can tell it more. */
  get hasStream() {
    return this.#stream !== undefined;
  }

  /** @param {Response} response */
  respond(response) {
    this.#resolve(response);
  }

  /**
   * @param {string} json
   * @param {Record<string, string>} headers
   */
  respondWithJson(json, headers) {
    this.respond(new Response(json, { headers: { ...headers, "content-type": "application/json" } }));
  }

  /**
   * Responds with these headers and an open stream, unless the library has a stream already.
   * @param {Record<string, string>} [headers]
   */
  openStream(headers = {}) {
    if (this.#stream) return;
    this.streamHeaders = headers;
    const body = new ReadableStream({
      start: (controller) => {
        this.#stream = controller;
      },
      cancel: (reason) => {
        this.#isStreamCancelled = true;
        this.abortController.abort(reason);
      },
    });
    this.respond(new Response(body, { headers: { ...headers, "content-type": "text/event-stream" } }));
  }

  /**
   * Writes all events into the stream, and closes it.
   * @param {string[]} events
   * @param {Record<string, string>} [headers] for the case that the stream is not open yet
   */
  writeStream(events, headers) {
    this.openStream(headers);
    if (this.#isStreamCancelled) return;
    const encoder = new TextEncoder();
    for (const event of events) this.#stream?.enqueue(encoder.encode(event));
    this.#stream?.close();
  }

  /**
   * Makes the library's `fetch` throw, or its next read if it has a stream.
   * @param {unknown} error
   */
  fail(error) {
    if (this.#stream) this.#stream.error(error);
    else this.#reject(error);
  }
}
