// The wire format of Google's Gemini API, also on Vertex AI: how to read requests and replies, and how to store and
// rebuild streams. `Format` in wire.js describes each function.
//
// A response has candidates (alternative replies, usually one), each with a list of parts. A stream is a series of such
// responses, called chunks. They are merged into one response, which is stored.
import { isBuiltInPart } from "./built-in-tools-and-citations.js";
import { emptyObject, objectsIn, overlay, sum, textIn } from "./wire.js";
import { dataEvent } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/** The fields of a candidate that contain lists, to which each chunk adds items. */
const fieldsWithLists = ["citationMetadata", "logprobsResult", "groundingMetadata", "urlContextMetadata"];

/** @type {Format} */
export const gemini = {
  name: "gemini",
  provider: "google",
  path: /:(streamG|g)enerateContent$/,
  accepts: (request) => "contents" in request,
  inputsOf: ({ contents }) => objectsIn([contents].flat()).flatMap(inputsIn),
  joiner: () => new ChunkJoiner(),
  // The original stream is stored, too, and stream-compaction.js joins its neighbouring deltas. These patterns tell it
  // how. Each matches the path of a field in a chunk, without list indexes.
  deltas: {
    // The field whose texts are concatenated.
    grows: /^\.candidates\.content\.parts\.text$/,
    // The fields that can change in each chunk. Only their newest value is kept.
    counts: /^\.(usageMetadata|createTime)$/,
    // The index of a candidate. The deltas of each candidate are joined separately.
    lanes: /^\.candidates\.index$/,
    // The fields with output of the model. A chunk with output other than text, such as a tool call, is not joined.
    says: /^\.candidates\.(?!safetyRatings)/,
  },
  eventsOf: (stream) => stream.map(dataEvent),
  // Only one merged response is stored. `streamOf` splits it into a stream again, and `bodyOf` takes it as it is.
  streamOf: ([response]) => chunksOf(response),
  bodyOf: ([response]) => response,
  isReply: (body) => "candidates" in body || "promptFeedback" in body || "usageMetadata" in body,
  piecesOf: ({ candidates }) => partsOf(candidates?.[0]).map(pieceOf),
  // An older version (commit e089cd4c) stored fragments of tool calls. They never reached the conversation, so skip
  // them.
  callsOf: ({ candidates }) =>
    partsOf(candidates?.[0]).flatMap(({ functionCall: call }) =>
      call?.name && !call.willContinue && !call.partialArgs
        ? [{ id: call.id, name: call.name, args: JSON.stringify(call.args ?? {}) }]
        : [],
    ),
  usageOf({ modelVersion, usageMetadata: usage }) {
    const input = sum(usage?.promptTokenCount, usage?.toolUsePromptTokenCount);
    const total = usage?.totalTokenCount;
    return [
      {
        model: modelVersion,
        inputTokens: input,
        outputTokens: total ? total - (input ?? 0) : sum(usage?.candidatesTokenCount, usage?.thoughtsTokenCount),
        totalTokens: total,
        reasoningTokens: usage?.thoughtsTokenCount,
        cachedInputTokens: usage?.cachedContentTokenCount,
      },
    ];
  },
};

/**
 * Reads a message of a request. The API accepts field names in camel case and in snake case.
 * @param {Json} content
 * @returns {import("./wire.js").Input[]}
 */
function inputsIn({ role, parts }) {
  if (role === "model")
    return [{ calls: objectsIn(parts).flatMap((part) => part.functionCall ?? part.function_call ?? []) }];
  const results = objectsIn(parts)
    .flatMap((part) => part.functionResponse ?? part.function_response ?? [])
    .map(resultOf);
  // A message without tool results is a real user message. `asks` marks it as one, and has its text.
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

/** @param {Json | undefined} candidate */
const partsOf = (candidate) => objectsIn(candidate?.content?.parts);

/**
 * @param {Json} part
 * @returns {Piece}
 */
function pieceOf(part) {
  if (isBuiltInPart(part)) return { kind: "TOOL", text: part.text };
  return { kind: part.thought ? "REASONING" : "TEXT", text: part.text };
}

/**
 * Splits a stored response into chunks again. Each part before the first tool call gets its own chunk, because Google's
 * SDK can hide a chunk that has a tool call from the program.
 * @param {Json} response
 */
function chunksOf(response) {
  if (response.candidates?.length !== 1 || partsOf(response.candidates[0]).length < 2) return [response];
  const [candidate] = response.candidates;
  const { content, index } = candidate;
  const parts = partsOf(candidate);
  // The last chunk begins at the first tool call, or else at the last part. Only that chunk has the usage and the
  // finish reason. So [thought, text, call, call] becomes the chunks [thought], [text] and [call, call].
  const lastChunkStart = parts.findIndex((part, at) => part.functionCall || at === parts.length - 1);
  const early = parts.slice(0, lastChunkStart).map((part) => ({
    ...response,
    candidates: [{ content: { ...content, parts: [part] }, index }],
    usageMetadata: undefined,
  }));
  const lastCandidate = { ...candidate, content: { ...content, parts: parts.slice(lastChunkStart) } };
  return [...early, { ...response, candidates: [lastCandidate] }];
}

/**
 * Reports whether a part has only text, so that it can be merged with its neighbour. A signed part must stay as it is.
 * @param {Json | undefined} part
 * @returns {part is Json}
 */
const isPlainText = (part) =>
  typeof part?.text === "string" &&
  Object.keys(part).every((name) => name === "text" || name === "thought" || part[name] === null);

/** Joins the chunks of a stream into one response. */
class ChunkJoiner {
  /** The fields of the chunks beside `candidates`. */
  #head = emptyObject();
  /** @type {Map<number, { candidate: Json, parts: Json[] }>} */
  #candidates = new Map();

  /**
   * Merges a chunk, and returns what readers see live of it. They see only the first candidate.
   * @param {Json} chunk
   */
  add({ candidates, ...head }) {
    overlay(this.#head, head);
    return objectsIn(candidates).flatMap((next) => {
      const index = next.index ?? 0;
      const { candidate, parts } = this.#candidates.get(index) ?? {
        candidate: emptyObject(),
        parts: /** @type {Json[]} */ ([]),
      };
      this.#candidates.set(index, { candidate, parts });
      for (const part of partsOf(next)) addPart(parts, part);
      // The fields of the chunk replace those of the merged candidate, except lists and parts, which accumulate.
      const changes = { ...next };
      for (const name of fieldsWithLists)
        if (candidate[name] && next[name]) changes[name] = mergeListFields(candidate[name], next[name]);
      if (next.content) {
        changes.content = { ...candidate.content, ...next.content };
        if (parts.length > 0) changes.content.parts = parts;
      }
      overlay(candidate, changes);
      return index === 0 ? partsOf(next).map(pieceOf) : [];
    });
  }

  get frames() {
    const candidates = [...this.#candidates].sort(([a], [b]) => a - b).map(([, { candidate }]) => candidate);
    return [{ ...(candidates.length > 0 && { candidates }), ...this.#head }];
  }

  /** Reports whether the whole reply has arrived: the prompt was blocked, or each candidate has its finish reason. */
  isComplete() {
    const all = [...this.#candidates.values()];
    return (
      Boolean(this.#head.promptFeedback?.blockReason) ||
      (all.length > 0 && all.every(({ candidate }) => candidate.finishReason))
    );
  }
}

/**
 * Adds a part of a chunk to the merged parts. Text continues text, and reasoning (`thought`) continues reasoning.
 * @param {Json[]} parts
 * @param {Json} part
 */
function addPart(parts, part) {
  const last = parts.at(-1);
  if (isPlainText(last) && isPlainText(part) && Boolean(last.thought) === Boolean(part.thought)) last.text += part.text;
  else if (part.functionCall) addCall(parts, part);
  else parts.push({ ...part });
}

/**
 * Returns the keys of a JSON path. For example, `$.stops[0]['zip code']` gives `["stops", 0, "zip code"]`.
 * @param {string} jsonPath
 */
function keysOfPath(jsonPath) {
  // The three forms of a segment are `.name`, `[0]` and `['quoted name']`.
  const segments = jsonPath.matchAll(/\.([^.[]+)|\[(\d+)]|\[['"](.*?)['"]]/g);
  return [...segments].map(([, name, index, quoted]) => name ?? quoted ?? Number(index));
}

/**
 * Adds a tool call, or a fragment of the last one. Vertex AI can stream the arguments as values at JSON paths.
 * @param {Json[]} parts
 * @param {Json} part
 */
function addCall(parts, { functionCall: { partialArgs, ...given }, ...rest }) {
  delete given.willContinue;
  // Only the first fragment of a call has its name. A fragment without a name continues the last call.
  if (given.name) parts.push({ functionCall: given });
  const lastCallPart = parts.findLast(({ functionCall }) => functionCall) ?? { functionCall: {} };
  Object.assign(lastCallPart, rest);
  const call = lastCallPart.functionCall;
  for (const { jsonPath, stringValue, numberValue, boolValue } of objectsIn(partialArgs)) {
    call.args = withValue(call.args, keysOfPath(jsonPath), (before) => {
      // A string can come in several pieces. Any other value comes as a whole.
      if (typeof stringValue === "string") return (before ?? "") + stringValue;
      return numberValue ?? boolValue ?? before ?? null;
    });
  }
}

/**
 * Returns a copy of JSON in which `change` has replaced the value at a path. It creates missing objects and lists.
 * @type {(holder: any, path: Array<string | number>, change: (before: any) => unknown) => unknown}
 */
function withValue(holder, [key, ...rest], change) {
  if (key === undefined) return change(holder);
  const value = withValue(holder && Object.hasOwn(holder, key) ? holder[key] : undefined, rest, change);
  return typeof key === "number"
    ? [...(holder ?? []).slice(0, key), value, ...(holder ?? []).slice(key + 1)]
    : { ...holder, [key]: value };
}

/**
 * Merges two objects. Lists are concatenated, and for other fields the newer value counts.
 * @param {Json} before
 * @param {Json} next
 */
const mergeListFields = (before, next) => ({
  ...before,
  ...Object.fromEntries(
    Object.entries(next).map(([name, value]) => [
      name,
      Array.isArray(before[name]) ? before[name].concat(value) : value,
    ]),
  ),
});
