// The format of Google's Gemini API, also on Vertex AI. This file reads its requests and replies, and gemini-stream.js
// deals with its streams. `Format` in api-format.js describes each function.
//
// A reply has `candidates`, which are alternatives, each with a list of parts. Only the first candidate counts.
import { readExtras } from "./gemini-tools-and-sources.js";
import { ChunkJoiner, chunksOf, deltaPatterns, partsOf, pieceOf } from "./gemini-stream.js";
import { objectsIn, textIn } from "./provider-json.js";
import { dataEvent } from "./sse.js";
/** @import { Format, Json } from "../../types.js" */

/** @type {Format} */
export const gemini = {
  name: "gemini",
  provider: "google",

  urlPath: /:(streamG|g)enerateContent$/,
  isRequest: (request) => "contents" in request,
  inputsOf: ({ contents }) => objectsIn([contents].flat()).flatMap(inputsIn),

  isReply: (body) => "candidates" in body || "promptFeedback" in body || "usageMetadata" in body,
  piecesOf: ({ candidates }) => partsOf(candidates?.[0]).map(pieceOf),
  callsOf: ({ candidates }) => partsOf(candidates?.[0]).filter(isWholeCall).map(callOf),
  extrasOf: readExtras,

  // A stream is joined into one response, which has the form of a reply without a stream.
  newJoiner: () => new ChunkJoiner(),
  bodyOf: ([response]) => response,
  deltaPatterns,
  generateStream: ([response]) => chunksOf(response),
  encodeEvents: (stream) => stream.map(dataEvent),
};

/**
 * Reads a message of a request. The API accepts field names in camel case and in snake case.
 * @param {Json} content
 * @returns {import("../api-format.js").Input[]}
 */
function inputsIn({ role, parts }) {
  if (role === "model")
    return [{ calls: objectsIn(parts).flatMap((part) => part.functionCall ?? part.function_call ?? []) }];
  const results = objectsIn(parts)
    .flatMap((part) => part.functionResponse ?? part.function_response ?? [])
    .map(resultOf);
  // A message without tool results is a real user message.
  return results.length > 0 ? results : [{ asks: textIn([parts].flat()) }];
}

/**
 * Reads a tool result. By Google's convention, `response` has the value in `output` or `result`, or else an `error`.
 * @param {Json} result
 */
function resultOf({ id, name, response, parts }) {
  const hasOneField = Object.keys(response ?? {}).length === 1;
  const unwrapped = hasOneField ? (response.output ?? response.result) : undefined;
  const value = unwrapped ?? response ?? null;
  return {
    id,
    name,
    content: [typeof value === "string" ? value : JSON.stringify(value), ...objectsIn(parts)],
    failed: Boolean(response?.error),
  };
}

/**
 * Reports whether a part is a complete tool call. A stream can bring a call in fragments, and the replies in records of
 * level 11 have those. They never reached the conversation, so they do not count as calls.
 * @param {Json} part
 */
const isWholeCall = ({ functionCall: call }) => call?.name && !call.willContinue && !call.partialArgs;

/** @param {Json} part */
const callOf = ({ functionCall: call }) => ({ id: call.id, name: call.name, args: JSON.stringify(call.args ?? {}) });
