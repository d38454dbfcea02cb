// A `fetch` on top of node:http, which the mocks of a test do not replace.
import { Agent, request } from "node:http";

const agent = new Agent({ keepAlive: true });

/**
 * Sends a request of the test kit to its node. A test can replace the global `fetch` or its dispatcher to script a
 * model, also before it imports this module.
 * @type {typeof fetch}
 */
export const directFetch = (url, { method, headers, body, signal } = {}) =>
  new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const sent = request(
      String(url),
      { agent, method, headers: Object.fromEntries(new Headers(headers)) },
      (message) => {
        const { statusCode: status = 0 } = message;
        const isEmpty = status === 204 || status === 304;
        if (isEmpty) message.resume();
        resolve(
          new Response(isEmpty ? null : bodyOf(message), {
            status,
            headers: /** @type {Record<string, string>} */ (message.headers),
          }),
        );
      },
    );
    const abort = () => {
      reject(signal?.reason);
      sent.destroy();
    };
    signal?.addEventListener("abort", abort);
    sent
      .on("error", reject)
      .on("close", () => signal?.removeEventListener("abort", abort))
      .end(body ?? undefined);
  });

/**
 * Reads only on demand, so no data can arrive at a stream that its reader has cancelled.
 * @param {import("node:http").IncomingMessage} message
 */
function bodyOf(message) {
  const chunks = message[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel: () => void message.destroy(),
  });
}
