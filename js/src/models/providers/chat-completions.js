// The format of Chat Completions, the API of OpenAI that many other servers copy. This file reads its requests and
// replies, and chat-completions-stream.js deals with its streams. `Format` in api-format.js describes each function.
//
// A reply has a list of `choices`, which are alternatives. Usually there is only one, and only the first one counts.
import { readExtras } from "./chat-completions-tools-and-sources.js";
import { ChunkJoiner, bodyOf, deltaPatterns, generateStream, piecesIn } from "./chat-completions-stream.js";
import { objectsIn, textIn } from "./provider-json.js";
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
