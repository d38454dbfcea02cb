// The format of Chat Completions, the API of OpenAI that many other servers copy. This file reads its requests and
// replies, and chat-completions-stream.js deals with its streams. `Format` in api-format.js describes each function.
//
// A reply has a list of `choices`, which are alternatives. Usually there is only one, and only the first one counts.
import { readExtras } from "./chat-completions-tools-and-sources.js";
import { ChunkJoiner, bodyOf, deltaPatterns, generateStream, piecesIn } from "./chat-completions-stream.js";
import { objectsIn, outputTokensOf, textIn } from "./provider-json.js";
import { dataEvent, done } from "./sse.js";
/** @import { Format, Json } from "../../types.js" */

/** @type {Format} */
export const chat = {
  name: "chat",
  provider: "openai",

  urlPath: /\/chat\/completions$/,
  isRequest: ({ messages }) => Array.isArray(messages),
  inputsOf: ({ messages }) => objectsIn(messages).flatMap(inputsIn),

  isReply: ({ choices }) => Array.isArray(choices),
  piecesOf: ({ choices }) => piecesIn(choices[0]?.message),
  callsOf: ({ choices }) => objectsIn(choices[0]?.message?.tool_calls).map(callOf),
  extrasOf: readExtras,
  usageOf,

  newJoiner: () => new ChunkJoiner(),
  bodyOf,
  deltaPatterns,
  generateStream,
  encodeEvents: (stream) => [...stream, done].map(dataEvent),
};

/**
 * Reads a message of a request as a user message, a reply with its tool calls, or a tool result.
 * @param {Json} message
 * @returns {import("../api-format.js").Input[]}
 */
function inputsIn({ role, content, tool_calls, tool_call_id }) {
  if (role === "user") return [{ asks: textIn(content) }];
  if (role === "assistant") return [{ calls: objectsIn(tool_calls).map(callOf) }];
  return role === "tool" || role === "function" ? [{ id: tool_call_id, content }] : [];
}

/**
 * Reads a call of a function or of a custom tool. `custom` alone does not decide that, because Snowflake sends an empty
 * one beside each `function`.
 * @param {Json} call
 */
const callOf = ({ id, type, function: called, custom }) =>
  custom && (type === "custom" || !called)
    ? { id, name: custom.name, args: JSON.stringify(custom.input) }
    : { id, name: called?.name, args: called?.arguments };

/** @type {Format["usageOf"]} */
function usageOf({ model, usage, x_groq }) {
  const used = usage ?? x_groq?.usage ?? {};
  const { completion_tokens: output, total_tokens: total, prompt_tokens_details: details } = used;
  // Mistral counts audio only in the total
  const input = used.prompt_audio_seconds ? total - output : used.prompt_tokens;
  return [
    {
      model,
      inputTokens: input,
      outputTokens: outputTokensOf(input, output, total),
      totalTokens: total,
      reasoningTokens: used.completion_tokens_details?.reasoning_tokens,
      // Each server has its own field for the tokens that came from its cache.
      cachedInputTokens:
        details?.cached_tokens ?? used.prompt_cache_hit_tokens ?? used.cached_tokens ?? used.num_cached_tokens,
      cacheWriteInputTokens: details?.cache_write_tokens,
    },
  ];
}
