// A response of Gemini has candidates (alternative replies, usually one), each with a list of parts. A stream is a
// series of such responses, called chunks. This file joins them into one response, which is stored, and splits that
// into chunks again.
import { isBuiltInPart } from "./gemini-tools-and-sources.js";
import { emptyObject, objectsIn, overlay } from "./provider-json.js";
/** @import { Format, Json, Piece } from "../../types.js" */

/** The fields of a candidate that contain lists, to which each chunk adds items. */
const fieldsWithLists = ["citationMetadata", "logprobsResult", "groundingMetadata", "urlContextMetadata"];

/**
 * Tells stream-compaction.js which chunks of the original stream it can merge: those that have only text.
 * @type {Format["deltaPatterns"]}
 */
export const deltaPatterns = {
  concatenatedFields: /^\.candidates\.content\.parts\.text$/,
  latestValueFields: /^\.(usageMetadata|createTime)$/,
  indexFields: /^\.candidates\.index$/,
  outputFields: /^\.candidates\.(?!safetyRatings)/,
};

/** Joins the chunks of a stream into one response. */
export class ChunkJoiner {
  /** The fields of the chunks beside `candidates`. */
  #envelope = emptyObject();
  /** @type {Map<number, { candidate: Json, parts: Json[] }>} */
  #candidatesByIndex = new Map();

  /**
   * Merges a chunk, and returns its output for the run's live events.
   * @param {Json} chunk
   */
  add({ candidates, ...envelope }) {
    // `overlay` copies fields into its first argument. A null replaces no earlier value.
    overlay(this.#envelope, envelope);
    return objectsIn(candidates).flatMap((candidate) => this.#addCandidate(candidate));
  }

  /** @param {Json} next a candidate of a chunk */
  #addCandidate(next) {
    const index = next.index ?? 0;
    const joined = this.#candidatesByIndex.get(index) ?? { candidate: emptyObject(), parts: [] };
    this.#candidatesByIndex.set(index, joined);
    for (const part of partsOf(next)) addPart(joined.parts, part);
    mergeCandidate(joined.candidate, next, joined.parts);
    return index === 0 ? partsOf(next).map(pieceOf) : []; // only the first candidate goes into the conversation
  }

  /** What is stored: a list with one response, into which all chunks so far are merged. */
  get frames() {
    const candidates = [...this.#candidatesByIndex].sort(([a], [b]) => a - b).map(([, { candidate }]) => candidate);
    return [{ ...(candidates.length > 0 && { candidates }), ...this.#envelope }];
  }

  /** Reports whether the whole reply has arrived. */
  isComplete() {
    const isPromptBlocked = Boolean(this.#envelope.promptFeedback?.blockReason);
    const joined = [...this.#candidatesByIndex.values()];
    return isPromptBlocked || (joined.length > 0 && joined.every(({ candidate }) => candidate.finishReason));
  }
}

/** @param {Json | undefined} candidate */
export const partsOf = (candidate) => objectsIn(candidate?.content?.parts);

/**
 * Returns a part in the form in which readers see it live. "TOOL" marks the position of a built-in tool's call.
 * @param {Json} part
 * @returns {Piece}
 */
export function pieceOf(part) {
  if (isBuiltInPart(part)) return { kind: "TOOL", text: part.text };
  return { kind: part.thought ? "REASONING" : "TEXT", text: part.text };
}

/**
 * The fields of a chunk's candidate replace those of the joined one, except lists and parts, which accumulate.
 * @param {Json} candidate
 * @param {Json} next
 * @param {Json[]} parts all parts so far
 */
function mergeCandidate(candidate, next, parts) {
  const changes = { ...next };
  for (const name of fieldsWithLists)
    if (candidate[name] && next[name]) changes[name] = mergeListFields(candidate[name], next[name]);
  if (next.content) {
    changes.content = { ...candidate.content, ...next.content };
    if (parts.length > 0) changes.content.parts = parts;
  }
  overlay(candidate, changes);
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
 * Reports whether a part has only text, so that it can be merged with its neighbour. A signed part must stay as it is.
 * @param {Json | undefined} part
 * @returns {part is Json}
 */
const isPlainText = (part) =>
  typeof part?.text === "string" &&
  Object.keys(part).every((name) => name === "text" || name === "thought" || part[name] === null);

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
 * Returns the keys of a JSON path. For example, `$.stops[0]['zip code']` gives `["stops", 0, "zip code"]`.
 * @param {string} jsonPath
 */
function keysOfPath(jsonPath) {
  // The three forms of a segment are `.name`, `[0]` and `['quoted name']`.
  const segments = jsonPath.matchAll(/\.([^.[]+)|\[(\d+)]|\[['"](.*?)['"]]/g);
  return [...segments].map(([, name, index, quoted]) => name ?? quoted ?? Number(index));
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
 * Splits a stored response into chunks again. Each part before the first tool call gets its own chunk, because Google's
 * SDK can hide a chunk that has a tool call from the program.
 * @param {Json} response
 */
export function chunksOf(response) {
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
