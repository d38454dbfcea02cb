// A local server that responds as the APIs of Anthropic and OpenAI do. It first calls findHotels, and then reports its
// result.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";

const args = '{"city":"Porto"}';

/**
 * Yields the events of the Messages API.
 * @param {string | undefined} text without it, the model calls the tool
 */
function* anthropic(text) {
  yield {
    type: "message_start",
    message: {
      id: `msg_${randomUUID()}`,
      type: "message",
      role: "assistant",
      model: "mock",
      content: [],
      usage: { input_tokens: 10, output_tokens: 0 },
    },
  };
  yield {
    type: "content_block_start",
    index: 0,
    content_block: text
      ? { type: "text", text: "" }
      : { type: "tool_use", id: `toolu_${randomUUID()}`, name: "findHotels", input: {} },
  };
  yield {
    type: "content_block_delta",
    index: 0,
    delta: text ? { type: "text_delta", text } : { type: "input_json_delta", partial_json: args },
  };
  yield { type: "content_block_stop", index: 0 };
  yield {
    type: "message_delta",
    delta: { stop_reason: text ? "end_turn" : "tool_use", stop_sequence: null },
    usage: { output_tokens: 3 },
  };
  yield { type: "message_stop" };
}

/**
 * Yields the events of the Responses API.
 * @param {string | undefined} text without it, the model calls the tool
 */
function* openai(text) {
  const id = randomUUID();
  const item = text
    ? { type: "message", id, role: "assistant" }
    : { type: "function_call", id, call_id: `call_${id}`, name: "findHotels", arguments: "" };
  yield { type: "response.created", response: { id: `resp_${id}`, created_at: 1, model: "mock" } };
  yield { type: "response.output_item.added", output_index: 0, item };
  yield {
    type: text ? "response.output_text.delta" : "response.function_call_arguments.delta",
    item_id: id,
    output_index: 0,
    delta: text ?? args,
  };
  yield {
    type: "response.output_item.done",
    output_index: 0,
    item: { ...item, status: "completed", ...(!text && { arguments: args }) },
  };
  yield { type: "response.completed", response: { usage: { input_tokens: 10, output_tokens: 3 } } };
}

/** Starts the server. `keys` has the key of each request. */
export async function startProviders() {
  /** @type {unknown[]} */
  const keys = [];
  const server = createServer(async (request, response) => {
    keys.push(request.headers["x-api-key"] ?? request.headers.authorization);
    const hotel = /Garden House/.exec(JSON.stringify(await json(request)))?.[0];
    response.setHeader("Content-Type", "text/event-stream");
    for (const event of (request.url?.startsWith("/v1/messages") ? anthropic : openai)(
      hotel && `Take the ${hotel}, number ${randomUUID()}.`,
    )) {
      response.write(`event: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`);
    }
    response.end();
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return { url: `http://127.0.0.1:${port}/v1`, keys, stop: () => void server.close().closeAllConnections() };
}
