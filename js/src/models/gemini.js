// Google's Gemini API, also on Vertex AI. A stream is joined into one response.
import { isBuiltInPart } from "./built-in-tools.js";
import { emptyObject, objectsIn, overlay, sum, textIn } from "./wire.js";
import { dataEvent } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/** The fields of a candidate whose lists each chunk continues. */
const continued = ["citationMetadata", "logprobsResult", "groundingMetadata", "urlContextMetadata"];

/** @type {Format} */
export const gemini = {
  name: "gemini",
  provider: "google",
  path: /:(streamG|g)enerateContent$/,
  accepts: (request) => "contents" in request,
  inputsOf: ({ contents }) => objectsIn([contents].flat()).flatMap(inputsIn),
  joiner: () => new ChunkJoiner(),
  deltas: {
    grows: /^\.candidates\.content\.parts\.text$/,
    counts: /^\.(usageMetadata|createTime)$/,
    lanes: /^\.candidates\.index$/,
    says: /^\.candidates\.(?!safetyRatings)/,
  },
  eventsOf: (stream) => stream.map(dataEvent),
  streamOf: ([response]) => chunksOf(response),
  bodyOf: ([response]) => response,
  isReply: (body) => "candidates" in body || "promptFeedback" in body || "usageMetadata" in body,
  piecesOf: ({ candidates }) => partsOf(candidates?.[0]).map(pieceOf),
  // The records of an older version (commit e089cd4c) can have calls in pieces. These are not in the conversation.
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
 * @param {Json} content
 * @returns {import("./wire.js").Input[]}
 */
function inputsIn({ role, parts }) {
  if (role === "model")
    return [{ calls: objectsIn(parts).flatMap((part) => part.functionCall ?? part.function_call ?? []) }];
  const results = objectsIn(parts)
    .flatMap((part) => part.functionResponse ?? part.function_response ?? [])
    .map(resultOf);
  return results.length > 0 ? results : [{ asks: textIn([parts].flat()) }];
}

/**
 * By Google's convention, a response has its value in `output` or `result`, and a failure in `error`.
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
 * Gives each part before the calls a chunk of its own, because Google's SDK can hide a chunk that has a call.
 * @param {Json} response
 */
function chunksOf(response) {
  if (response.candidates?.length !== 1 || partsOf(response.candidates[0]).length < 2) return [response];
  const [candidate] = response.candidates;
  const { content, index } = candidate;
  const parts = partsOf(candidate);
  const last = parts.findIndex((part, at) => part.functionCall || at === parts.length - 1);
  const early = parts.slice(0, last).map((part) => ({
    ...response,
    candidates: [{ content: { ...content, parts: [part] }, index }],
    usageMetadata: undefined,
  }));
  return [...early, { ...response, candidates: [{ ...candidate, content: { ...content, parts: parts.slice(last) } }] }];
}

/**
 * A part with a signature must stay as it is.
 * @param {Json | undefined} part
 * @returns {part is Json}
 */
const isPlainText = (part) =>
  typeof part?.text === "string" &&
  Object.keys(part).every((name) => name === "text" || name === "thought" || part[name] === null);

/** Joins the chunks of a stream into one response. */
class ChunkJoiner {
  #head = emptyObject();
  /** @type {Map<number, { candidate: Json, parts: Json[] }>} */
  #candidates = new Map();

  /** @param {Json} chunk */
  add({ candidates, ...head }) {
    overlay(this.#head, head);
    return objectsIn(candidates).flatMap((next) => {
      const index = next.index ?? 0;
      const { candidate, parts } = this.#candidates.get(index) ?? {
        candidate: emptyObject(),
        parts: /** @type {Json[]} */ ([]),
      };
      this.#candidates.set(index, { candidate, parts });
      for (const part of partsOf(next)) {
        const last = parts.at(-1);
        if (isPlainText(last) && isPlainText(part) && !last.thought === !part.thought) last.text += part.text;
        else if (part.functionCall) addCall(parts, part);
        else parts.push({ ...part });
      }
      const longer = continued
        .filter((name) => candidate[name] && next[name])
        .map((name) => [name, withLists(candidate[name], next[name])]);
      overlay(candidate, {
        ...next,
        ...Object.fromEntries(longer),
        ...(next.content && { content: { ...candidate.content, ...next.content, ...(parts.length > 0 && { parts }) } }),
      });
      return index === 0 ? partsOf(next).map(pieceOf) : [];
    });
  }

  get frames() {
    const candidates = [...this.#candidates].sort(([a], [b]) => a - b).map(([, { candidate }]) => candidate);
    return [{ ...(candidates.length > 0 && { candidates }), ...this.#head }];
  }

  isComplete() {
    const all = [...this.#candidates.values()];
    return (
      Boolean(this.#head.promptFeedback?.blockReason) ||
      (all.length > 0 && all.every(({ candidate }) => candidate.finishReason))
    );
  }
}

/**
 * Adds a call, or a piece of the last one. Vertex AI can stream arguments as values at JSON paths.
 * @param {Json[]} parts
 * @param {Json} part
 */
function addCall(parts, { functionCall: { partialArgs, ...given }, ...rest }) {
  delete given.willContinue;
  if (given.name) parts.push({ functionCall: given });
  const lastCallPart = parts.findLast(({ functionCall }) => functionCall) ?? { functionCall: {} };
  Object.assign(lastCallPart, rest);
  const call = lastCallPart.functionCall;
  for (const { jsonPath, stringValue, numberValue, boolValue } of objectsIn(partialArgs)) {
    const path = [...jsonPath.matchAll(/\.([^.[]+)|\[(\d+)]|\[['"](.*?)['"]]/g)].map(
      ([, name, index, quoted]) => name ?? quoted ?? Number(index),
    );
    call.args = withValue(call.args, path, (before) =>
      typeof stringValue === "string" ? (before ?? "") + stringValue : (numberValue ?? boolValue ?? before ?? null),
    );
  }
}

/**
 * Returns a copy with a change at a path.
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
 * Returns the fields of two objects, with the items of both in each list.
 * @param {Json} before
 * @param {Json} next
 */
const withLists = (before, next) => ({
  ...before,
  ...Object.fromEntries(
    Object.entries(next).map(([name, value]) => [
      name,
      Array.isArray(before[name]) ? before[name].concat(value) : value,
    ]),
  ),
});
