// The format of OpenAI's Responses API. This file reads its requests and replies. `Format` in api-format.js describes
// each function.
//
// A reply is a list of output items, such as messages, reasoning and tool calls. The last event of a stream repeats the
// whole reply, so only that event is stored, and the other events can be generated from it.
import { readExtras } from "./openai-responses-tools-and-sources.js";
import { generateStream } from "./openai-responses-stream-generation.js";
import { EventJoiner, deltaPatterns, piecesIn } from "./openai-responses-stream.js";
import { objectsIn, textIn } from "./provider-json.js";
import { namedEvent } from "./sse.js";
/** @import { Format, Json } from "../../types.js" */

/** @type {Format} */
export const responses = {
  name: "responses",
  provider: "openai",

  urlPath: /\/responses$/,
  isRequest: (request) => "model" in request || "input" in request || "prompt" in request,
  // `input` is a list of items, or only the text of a user message.
  inputsOf: ({ input }) => (typeof input === "string" ? [{ asks: input }] : objectsIn(input).flatMap(inputsIn)),

  isReply: ({ output }) => Array.isArray(output),
  piecesOf: ({ output }) => objectsIn(output).flatMap(piecesIn),
  callsOf: ({ output }) => objectsIn(output).filter(isCall).map(callOf),
  extrasOf: readExtras,
  // The reply repeats these fields of the request. They are not stored, but filled in again from the request.
  echoedFields: [
    "instructions",
    "tools",
    "tool_choice",
    "text",
    "prompt",
    "metadata",
    "user",
    "safety_identifier",
    "prompt_cache_key",
    "input",
  ],

  newJoiner: () => new EventJoiner(),
  bodyOf: ([lastEvent]) => lastEvent?.response ?? {},
  deltaPatterns,
  generateStream,
  encodeEvents: (stream) => stream.map(namedEvent),
};

/**
 * Reads an item of a request as a user message, a tool result, or a part of a reply with its tool calls.
 * @param {Json} item
 * @returns {import("../api-format.js").Input[]}
 */
function inputsIn(item) {
  if (item.role === "user") return [{ asks: textIn(item.content) }];
  if (/_output$/.test(item.type)) return [{ id: item.call_id, content: item.output }];
  if (isCall(item)) return [{ calls: [callOf(item)] }];
  return item.role === "assistant" ? [{ calls: [] }] : [];
}

/** @param {Json} item */
const isCall = ({ type }) => type === "function_call" || type === "custom_tool_call";

/** @param {Json} item */
const callOf = (item) => ({ id: item.call_id, name: item.name, args: item.arguments ?? JSON.stringify(item.input) });
