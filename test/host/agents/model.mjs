// @ts-check
// A model that follows a script, with the APIs of Anthropic, OpenAI and Google. It is also the agents' proxy, and
// refuses every request for another address.
import { once } from "node:events";
import { createServer } from "node:http";
import { formats } from "./formats.mjs";

/**
 * @typedef {object} Answer
 * @property {string} [text]
 * @property {{ name: string, input: Record<string, unknown> | string }} [tool] a string is the input of a custom tool
 * @property {boolean} [endless] the reply stops after its text, and never ends
 * @property {string} [error] the request is rejected with this message
 */

export class Model {
  /**
   * The next replies. After them, the model says a text that it has not said before.
   * @type {Answer[]}
   */
  script = [];
  /** Only requests with this text get the script. Agents also send requests about earlier turns. */
  cue = "";
  /** The body of the last request of a conversation. */
  lastRequest = "";
  url = "";
  #count = 0;
  #server = createServer((request, response) => void this.#serve(request, response).catch(() => response.destroy()));

  async start() {
    this.#server.on("connect", (request, socket) => {
      socket.on("error", () => socket.destroy());
      if (`http://${request.url}` !== this.url) return void socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
      socket.write("HTTP/1.1 200 Connection Established\r\n\r\n"); // Qwen Code ignores NO_PROXY
      this.#server.emit("connection", socket);
    });
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (this.#server.address()).port}`;
    return this;
  }

  stop() {
    this.#server.close().closeAllConnections();
  }

  /**
   * @param {import("node:http").IncomingMessage} request
   * @param {import("node:http").ServerResponse} response
   */
  async #serve(request, response) {
    const body = Buffer.concat(await request.toArray()).toString();
    const path = request.url?.split("?")[0] ?? "";
    const format = Object.entries(formats).find(([end]) => path.startsWith("/") && path.endsWith(end))?.[1];
    if (!format || request.method !== "POST") return void response.writeHead(404).end();
    const n = ++this.#count;
    /** @type {Answer} */
    let answer = { text: `Title ${n}` };
    // Requests for titles have no tools. Claude Code also asks what the user may type next.
    if (JSON.parse(body).tools?.length && body.includes(this.cue) && !body.includes("[SUGGESTION MODE")) {
      this.lastRequest = body;
      answer = this.script.shift() ?? { text: `Answer ${n}.` };
    }
    if (answer.error) {
      const error = { type: "invalid_request_error", code: 400, status: "INVALID_ARGUMENT", message: answer.error };
      return void response
        .writeHead(400, { "Content-Type": "application/json" })
        .end(JSON.stringify({ type: "error", error }));
    }
    response.writeHead(200, { "Content-Type": "text/event-stream" });
    for (const event of format(answer, n)) {
      const name = typeof event === "object" && "type" in event ? `event: ${event.type}\n` : "";
      response.write(`${name}data: ${typeof event === "string" ? event : JSON.stringify(event)}\n\n`);
    }
    if (!answer.endless) response.end();
  }
}
