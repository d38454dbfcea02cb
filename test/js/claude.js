// A stand-in for Anthropic's API with tools of the provider. It rejects the prompts that the API rejects.
import { Buffer } from "node:buffer";
import { once } from "node:events";

/**
 * @typedef {"search" | "ticket" | "program"} ProviderTool a web search, a tool of the MCP connector, or code execution
 * @typedef {{ runs: ProviderTool } | { opens: ProviderTool } | { calls: string } | "text" | (() => unknown)} Item
 *   `runs` has its result at once, and `opens` in the next reply. After a function, the stream hangs until an abort
 * @typedef {Item[] | number} Reply a number is the status of an error
 */

const fresh = (/** @type {string} */ prefix) => `${prefix}_${crypto.randomUUID().slice(0, 8)}`;

/** @type {Record<ProviderTool, () => any>} */
const callBlocks = {
  search: () => ({ type: "server_tool_use", id: fresh("srvtoolu"), name: "web_search", input: { query: "rain" } }),
  ticket: () => ({ type: "mcp_tool_use", id: fresh("mcptoolu"), name: "ticket", server_name: "desk", input: {} }),
  program: () => ({ type: "server_tool_use", id: fresh("srvtoolu"), name: "code_execution", input: { code: "1" } }),
};

const resultTypeOf = (/** @type {any} */ { type, name }) =>
  type === "mcp_tool_use" ? "mcp_tool_result" : `${name}_tool_result`;

/**
 * @param {any} call
 * @param {string} text
 */
function resultBlock(call, text) {
  /** @type {Record<string, unknown>} */
  const contents = {
    web_search: [{ type: "web_search_result", url: "https://a.test/", title: text, encrypted_content: "e" }],
    ticket: [{ type: "text", text }],
    code_execution: { type: "code_execution_result", stdout: text, stderr: "", return_code: 0, content: [] },
  };
  return { type: resultTypeOf(call), tool_use_id: call.id, is_error: false, content: contents[call.name] };
}

/**
 * Returns the provider's calls that the next reply must finish. It throws for an invalid prompt.
 * @param {any[]} messages
 */
function checkPrompt(messages) {
  const ofProvider = new Map();
  const ofProgram = new Set();
  for (const { role, content } of messages) {
    const blocks = typeof content === "string" ? [{ type: "text" }] : content;
    if (blocks.length === 0) throw new Error("a message is empty");
    for (const block of blocks) {
      const { type, id, tool_use_id: callId } = block;
      if (type === "tool_use") ofProgram.add(id);
      else if (type.endsWith("_tool_use")) ofProvider.set(id, block);
      else if (type === "tool_result" && !ofProgram.delete(callId)) throw new Error(`${callId} has no call`);
      else if (type.endsWith("_tool_result")) {
        if (resultTypeOf(ofProvider.get(callId) ?? {}) !== type) throw new Error(`${callId} has no call for ${type}`);
        ofProvider.delete(callId);
      } else if (role === "user" && type === "text" && ofProvider.size > 0) {
        throw new Error(`${[...ofProvider.keys()]} has no result`);
      }
    }
    if (role === "user" && ofProgram.size > 0) throw new Error(`${[...ofProgram]} has no result`);
  }
  return [...ofProvider.values()];
}

/**
 * @param {number} status
 * @param {string} message
 */
const failure = (status, message) =>
  Response.json({ type: "error", error: { type: "api_error", message } }, { status });

export class Claude {
  /**
   * For the next requests. Further ones get a text.
   * @type {Reply[]}
   */
  replies = [];
  /**
   * The messages of each request, as JSON.
   * @type {string[]}
   */
  prompts = [];
  /**
   * Why prompts were rejected.
   * @type {string[]}
   */
  rejections = [];
  /**
   * For each reply, the results of the provider's tools.
   * @type {string[][]}
   */
  results = [];
  /** The newest text. */
  text = "";

  /** @type {typeof fetch} */
  fetch = async (_, init) => {
    const { messages } = JSON.parse(String(init?.body));
    this.prompts.push(JSON.stringify(messages));
    let open;
    try {
      open = checkPrompt(messages);
    } catch (error) {
      this.rejections.push(String(error));
      return failure(400, String(error));
    }
    const reply = this.replies.shift() ?? ["text"];
    if (typeof reply === "number") return failure(reply, "overloaded");
    const events = this.#events(open, reply, /** @type {AbortSignal} */ (init?.signal));
    const body = new ReadableStream(
      {
        async pull(out) {
          const { done, value } = await events.next();
          if (done) out.close();
          else out.enqueue(Buffer.from(`event: ${value.type}\ndata: ${JSON.stringify(value)}\n\n`));
        },
      },
      { highWaterMark: 0 },
    );
    return new Response(body, { headers: { "content-type": "text/event-stream" } });
  };

  /**
   * @param {any[]} open
   * @param {Item[]} items
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<any, void, void>}
   */
  async *#events(open, items, signal) {
    const usage = { input_tokens: 1, output_tokens: 1 };
    yield { type: "message_start", message: { id: fresh("msg"), role: "assistant", content: [], usage } };
    this.results.push([]);
    let index = 0;
    for (const call of open) yield* eventsOfBlock(this.#finish(call), index++);
    for (const item of items) {
      if (typeof item === "function") {
        await Promise.all([signal.aborted || once(signal, "abort"), item()]);
        throw signal.reason;
      }
      for (const block of this.#blocksOf(item)) yield* eventsOfBlock(block, index++);
    }
    const has = (/** @type {string} */ kind) => items.some((item) => Object.hasOwn(Object(item), kind));
    const unlessCalls = has("opens") ? "pause_turn" : "end_turn";
    yield { type: "message_delta", delta: { stop_reason: has("calls") ? "tool_use" : unlessCalls }, usage };
    yield { type: "message_stop" };
  }

  /** @param {Exclude<Item, Function>} item */
  #blocksOf(item) {
    if (item === "text") return [{ type: "text", text: (this.text = fresh("text")) }];
    if ("calls" in item) return [{ type: "tool_use", id: fresh("toolu"), name: item.calls, input: {} }];
    if ("opens" in item) return [callBlocks[item.opens]()];
    const call = callBlocks[item.runs]();
    return [call, this.#finish(call)];
  }

  /** @param {any} call */
  #finish(call) {
    const text = fresh("found");
    this.results.at(-1)?.push(text);
    return resultBlock(call, text);
  }
}

/**
 * @param {any} block
 * @param {number} index
 */
function* eventsOfBlock(block, index) {
  const { type, text, input } = block;
  const streamsInput = type === "tool_use" || type === "server_tool_use";
  const start = { ...block, ...(text && { text: "" }), ...(streamsInput && { input: {} }) };
  yield { type: "content_block_start", index, content_block: start };
  if (text) yield { type: "content_block_delta", index, delta: { type: "text_delta", text } };
  if (streamsInput) {
    const delta = { type: "input_json_delta", partial_json: JSON.stringify(input) };
    yield { type: "content_block_delta", index, delta };
  }
  yield { type: "content_block_stop", index };
}
