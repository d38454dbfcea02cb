// @ts-check
// A model's reply as the server-sent events of each provider.

/** @typedef {(answer: import("./model.mjs").Answer, n: number) => Generator<object | string>} Format */

/** The tokens of each reply. The cached tokens are a part of the input. */
export const tokens = { input: 103, cached: 100, output: 5 };
const { input, cached, output } = tokens;
const total = input + output;

/** @param {string | undefined} text */
const words = (text) => text?.match(/\S+\s*/g) ?? [];

/** @type {Format} */
function* anthropic({ text, tool, endless }, n) {
  const usage = { input_tokens: input - cached, cache_read_input_tokens: cached, output_tokens: output };
  yield {
    type: "message_start",
    message: {
      id: `msg_${n}`,
      type: "message",
      role: "assistant",
      model: "scripted",
      content: [],
      stop_reason: null,
      usage,
    },
  };
  let index = 0;
  if (text) {
    yield { type: "content_block_start", index, content_block: { type: "text", text: "" } };
    for (const word of words(text))
      yield { type: "content_block_delta", index, delta: { type: "text_delta", text: word } };
    if (endless) return;
    yield { type: "content_block_stop", index: index++ };
  }
  if (tool) {
    yield {
      type: "content_block_start",
      index,
      content_block: { type: "tool_use", id: `toolu_${n}`, name: tool.name, input: {} },
    };
    yield {
      type: "content_block_delta",
      index,
      delta: { type: "input_json_delta", partial_json: JSON.stringify(tool.input) },
    };
    yield { type: "content_block_stop", index };
  }
  yield { type: "message_delta", delta: { stop_reason: tool ? "tool_use" : "end_turn" }, usage };
  yield { type: "message_stop" };
}

/** @type {Format} */
function* responses({ text, tool, endless }, n) {
  yield { type: "response.created", response: { id: `resp_${n}` } };
  if (text) {
    const item = { type: "message", id: `msg_${n}`, role: "assistant" };
    yield { type: "response.output_item.added", item: { ...item, content: [] } };
    for (const delta of words(text)) yield { type: "response.output_text.delta", item_id: item.id, delta };
    if (endless) return;
    yield { type: "response.output_item.done", item: { ...item, content: [{ type: "output_text", text }] } };
  }
  if (tool) {
    const call =
      typeof tool.input === "string"
        ? { type: "custom_tool_call", input: tool.input }
        : { type: "function_call", arguments: JSON.stringify(tool.input) };
    yield {
      type: "response.output_item.done",
      item: { id: `fc_${n}`, call_id: `call_${n}`, name: tool.name, ...call },
    };
  }
  const usage = {
    input_tokens: input,
    input_tokens_details: { cached_tokens: cached },
    output_tokens: output,
    total_tokens: total,
  };
  yield { type: "response.completed", response: { id: `resp_${n}`, usage } };
}

/** @type {Format} */
function* gemini({ text, tool, endless }) {
  for (const word of words(text)) yield { candidates: [{ content: { role: "model", parts: [{ text: word }] } }] };
  if (endless) return;
  const parts = [tool ? { functionCall: { name: tool.name, args: tool.input } } : { text: "" }];
  const usageMetadata = {
    promptTokenCount: input,
    cachedContentTokenCount: cached,
    candidatesTokenCount: output,
    totalTokenCount: total,
  };
  yield { candidates: [{ content: { role: "model", parts }, finishReason: "STOP" }], usageMetadata };
}

/** @type {Format} */
function* chat({ text, tool, endless }, n) {
  /** @type {(delta: object, reason?: string) => object} */
  const chunk = (delta, reason) => ({
    id: `r${n}`,
    object: "chat.completion.chunk",
    created: 1,
    model: "scripted",
    choices: [{ index: 0, delta, finish_reason: reason ?? null }],
  });
  yield chunk({ role: "assistant", content: "" });
  for (const content of words(text)) yield chunk({ content });
  if (endless) return;
  if (tool)
    yield chunk({
      tool_calls: [
        {
          index: 0,
          id: `call_${n}`,
          type: "function",
          function: { name: tool.name, arguments: JSON.stringify(tool.input) },
        },
      ],
    });
  const usage = {
    prompt_tokens: input,
    prompt_tokens_details: { cached_tokens: cached },
    completion_tokens: output,
    total_tokens: total,
  };
  yield { ...chunk({}, tool ? "tool_calls" : "stop"), usage };
  yield "[DONE]";
}

/**
 * The formats, by the end of the request's path.
 * @type {Record<string, Format>}
 */
export const formats = {
  "/v1/messages": anthropic,
  "/v1/responses": responses,
  ":streamGenerateContent": gemini,
  "/v1/chat/completions": chat,
};
