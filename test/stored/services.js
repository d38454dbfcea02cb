// The model and the tools of all hosts, as one HTTP server. It notes each call, and decides which calls hang or fail.
// So a host is the same program when its runs are recorded and when they are continued.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

/**
 * @typedef {object} Call
 * @property {string} thread
 * @property {string} name of a tool, or "model"
 * @property {string[]} got the marks in the prompt, or in the tool's input
 * @property {string[]} [files] the data URLs in the prompt
 * @property {string} [key] of a tool's step
 * @property {string} [gave] the mark in the reply or the result. A call that hangs or fails has none
 *
 * @typedef {object} Fault
 * @property {string} at a tool, "hook", or "reply" for the last model call of a turn
 * @property {"hang" | "fail"} fault
 */

/**
 * Returns a *mark*: a text that occurs only once. Tests follow the marks through prompts and transcripts.
 * @param {string} name
 */
export const newMark = (name) => `${name}~${randomBytes(3).toString("hex")}`;

/**
 * Returns the marks in a value. The result of a tool that was cut off counts as the mark "host_lost".
 * @param {unknown} value
 * @returns {string[]}
 */
export function marksIn(value) {
  const text = JSON.stringify(value ?? "");
  const isCutOff = text.includes("host_lost") || text.includes("It may have taken effect"); // Pydantic AI has no code
  return [...(text.match(/[a-z]+~[0-9a-f]{6}/g) ?? []), ...(isCutOff ? ["host_lost"] : [])];
}

/** The input tokens of each model call. */
export const inputTokens = 10;

export class Services {
  /** @type {Call[]} */
  calls = [];
  /** @type {Map<string, Fault>} by thread */
  faults = new Map();
  url = "";
  #server = createServer(async (request, response) => {
    const body = await json(request);
    if (request.url === "/tools") this.#tool(/** @type {any} */ (body), response);
    else if (request.url === "/hooks") this.#hook(/** @type {any} */ (body), response);
    else this.#model(/** @type {any} */ (body), response);
  });

  async start() {
    this.#server.keepAliveTimeout = 0; // otherwise a request can meet a connection that is just closing
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (this.#server.address()).port}`;
  }

  stop() {
    this.#server.close().closeAllConnections();
  }

  /** @param {string} thread */
  callsOf = (thread) => this.calls.filter((call) => call.thread === thread);

  /**
   * @param {{ thread: string, name: string, key: string, input?: unknown }} request
   * @param {import("node:http").ServerResponse} response
   */
  #tool({ thread, name, key, input }, response) {
    const { at, fault } = this.faults.get(thread) ?? {};
    const gave = at === name ? undefined : newMark(name);
    this.calls.push({ thread, name, key, got: marksIn(input), gave });
    if (gave) response.end(gave);
    else if (fault === "fail") response.writeHead(500).end();
  }

  /**
   * A new host calls the hooks again, so only a hook that hangs is noted.
   * @param {{ thread: string }} request
   * @param {import("node:http").ServerResponse} response
   */
  #hook({ thread }, response) {
    if (this.faults.get(thread)?.at === "hook") this.calls.push({ thread, name: "hook", got: [] });
    else response.end();
  }

  /**
   * Streams a reply in the format of Chat Completions. A user message is "MARK THREAD TOOL…". The model calls these
   * tools, one in each reply.
   * @param {{ messages: Array<{ role: string, content?: unknown }> }} request
   * @param {import("node:http").ServerResponse} response
   */
  #model({ messages }, response) {
    const turn = messages.slice(messages.findLastIndex(({ role }) => role === "user"));
    const [, thread, ...tools] =
      JSON.stringify(turn[0].content)
        .match(/~[\w. -]+/)?.[0]
        .split(" ") ?? [];
    const tool = tools[turn.filter(({ role }) => role === "tool").length];
    const { at, fault } = this.faults.get(thread) ?? {};
    const outcome = at === "reply" && !tool ? fault : "reply";
    const mark = newMark("reply");
    const got = messages.flatMap(({ content }) => marksIn(content));
    const files = JSON.stringify(messages).match(/data:[^"]+/g) ?? undefined;
    this.calls.push({ thread, name: "model", got, files, gave: outcome === "reply" ? mark : undefined });

    if (outcome === "fail") {
      response.writeHead(400, { "Content-Type": "application/json" });
      return response.end(JSON.stringify({ error: { message: "The model is out of order." } }));
    }
    const id = mark.slice(-6);
    /** @param {object} fields */
    const send = (fields) =>
      response.write(
        `data: ${JSON.stringify({ id, object: "chat.completion.chunk", created: 1, model: "script", ...fields })}\n\n`,
      );
    response.writeHead(200, { "Content-Type": "text/event-stream" });
    send({ choices: [{ index: 0, delta: { role: "assistant", content: mark } }] });
    if (outcome === "hang") return;
    if (tool) {
      const call = { name: tool, arguments: JSON.stringify({ thread }) };
      const delta = { tool_calls: [{ index: 0, id: `call_${id}`, type: "function", function: call }] };
      send({ choices: [{ index: 0, delta }] });
    }
    send({ choices: [{ index: 0, delta: {}, finish_reason: tool ? "tool_calls" : "stop" }] });
    send({ choices: [], usage: { prompt_tokens: inputTokens, completion_tokens: 3, total_tokens: inputTokens + 3 } });
    response.end("data: [DONE]\n\n");
  }
}
