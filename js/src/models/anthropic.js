// Anthropic's Messages API. A stream is stored as its events, but each content block is one entry with its joined
// deltas.
import { tryParseJson } from "../json.js";
import { isBuiltInBlock } from "./built-in-tools.js";
import { emptyObject, objectsIn, overlay, sum, textIn } from "./wire.js";
import { namedEvent } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/** The deltas that continue a text, with the field that has it. */
const textFields = new Map([
  ["text_delta", "text"],
  ["thinking_delta", "thinking"],
  ["input_json_delta", "partial_json"],
]);

/** @type {Format} */
export const anthropic = {
  name: "anthropic",
  provider: "anthropic",
  path: /(\/messages|(?<!count-tokens):(streamR|r)awPredict|\/model\/.+\/invoke)$/,
  accepts: (request) => Array.isArray(request.messages) && ("model" in request || "anthropic_version" in request),
  inputsOf: ({ messages }) => objectsIn(messages).flatMap(inputsIn),
  joiner: () => new EventJoiner(),
  deltas: { grows: /^\.delta\.(text|thinking|partial_json)$/, says: /^\.delta\./ },
  eventsOf: (stream) => stream.map(namedEvent),

  *streamOf(frames) {
    for (const { deltas, ...frame } of frames) {
      if (frame.type) {
        yield frame;
        continue;
      }
      yield { type: "content_block_start", ...frame };
      for (const delta of deltas) yield { type: "content_block_delta", index: frame.index, delta };
      yield { type: "content_block_stop", index: frame.index };
    }
  },

  bodyOf(frames) {
    const usage = emptyObject();
    for (const frame of frames) overlay(usage, frame.message?.usage ?? frame.usage ?? {});
    const message = frames[0]?.message; // it has the content if code at the provider calls a tool
    return {
      ...message,
      content: [...objectsIn(message?.content), ...frames.filter(({ type }) => !type).map(blockOf)],
      usage,
    };
  },
  isReply: ({ content }) => Array.isArray(content),
  piecesOf: ({ content }) => objectsIn(content).flatMap(piecesIn),
  callsOf: ({ content }) =>
    objectsIn(content)
      .filter(({ type }) => type === "tool_use")
      .map(({ id, name, input, json }) => ({ id, name, args: json || JSON.stringify(input) })),
  // Compaction and advisors are only in the iterations.
  usageOf: ({ model, usage }) =>
    objectsIn(usage?.iterations?.length > 0 ? usage.iterations : [usage ?? {}]).map((used, at, { length }) => ({
      model: used.model ?? model,
      inputTokens: sum(used.input_tokens, used.cache_read_input_tokens, used.cache_creation_input_tokens),
      outputTokens: used.output_tokens,
      reasoningTokens: at === length - 1 ? usage?.output_tokens_details?.thinking_tokens : undefined,
      cachedInputTokens: used.cache_read_input_tokens,
      cacheWriteInputTokens: used.cache_creation_input_tokens,
    })),
};

/**
 * @param {Json} message
 * @returns {import("./wire.js").Input[]}
 */
function inputsIn({ role, content }) {
  const blocksOf = (/** @type {string} */ type) => objectsIn(content).filter((block) => block.type === type);
  if (role === "assistant")
    return [{ calls: blocksOf("tool_use").map(({ id, name, input }) => ({ id, name, args: input })) }];
  if (role !== "user") return [];
  const results = blocksOf("tool_result").map((block) => ({
    id: block.tool_use_id,
    content: block.content,
    failed: block.is_error,
  }));
  return results.length > 0 ? results : [{ asks: textIn(content) }];
}

/**
 * Applies the deltas of a stored block. `json` is the input of a call as the model has written it.
 * @param {Json} frame
 */
function blockOf({ content_block, deltas }) {
  const block = { ...content_block };
  for (const { type, ...delta } of objectsIn(deltas)) {
    const field = textFields.get(type);
    const name = field === "partial_json" ? "json" : field;
    if (field && name) block[name] = (block[name] ?? "") + delta[field];
    else if (delta.citation) block.citations = [...objectsIn(block.citations), delta.citation];
    else for (const [other, value] of Object.entries(delta)) if (value !== null) block[other] = value;
  }
  return block.json ? { ...block, input: tryParseJson(block.json) } : block;
}

/**
 * Reads a block or a delta. Citations cut a text into several blocks, so these stay one message.
 * @param {Json} block
 * @param {number} index
 * @returns {Piece[]}
 */
function piecesIn({ type, text, thinking, signature, data }, index) {
  if (type === "text" || type === "text_delta") return [{ kind: "TEXT", text }];
  if (isBuiltInBlock({ type })) return [{ kind: "TOOL" }];
  if (type === "redacted_thinking") return [{ kind: "REASONING", block: index, redacted: data }];
  return ["thinking", "thinking_delta", "signature_delta"].includes(type)
    ? [{ kind: "REASONING", block: index, text: thinking, signature }]
    : [];
}

/** Joins the events of a stream into the frames that are stored. */
class EventJoiner {
  /** @type {Json[]} */
  frames = [];
  /**
   * The deltas of each block.
   * @type {Map<number, Json[]>}
   */
  #deltas = new Map();
  isOver = false;

  /** @param {Json} event */
  add(event) {
    const { type, ...fields } = event;
    const { index } = fields;
    if (type === "content_block_delta") return this.#addDelta(index, event.delta);
    if (type === "content_block_start") {
      this.#deltas.set(index, []);
      this.frames.push({ ...fields, deltas: this.#deltas.get(index) });
      return piecesIn(event.content_block, index);
    }
    if (type && type !== "ping" && type !== "content_block_stop") this.frames.push(event);
    this.isOver = type === "message_stop";
    return objectsIn(event.message?.content).flatMap(piecesIn);
  }

  /**
   * @param {number} index
   * @param {Json} delta
   */
  #addDelta(index, delta) {
    const deltas = this.#deltas.get(index);
    const last = deltas?.at(-1);
    const field = textFields.get(delta.type);
    if (!deltas) throw new Error(`the block ${index} has no start`);
    if (field && last && last.type === delta.type) last[field] += delta[field];
    else deltas.push({ ...delta });
    return piecesIn(delta, index);
  }

  isComplete() {
    return this.isOver && this.frames.some(({ type }) => type === "message_start");
  }
}
