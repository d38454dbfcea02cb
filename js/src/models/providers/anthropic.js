// The format of Anthropic's Messages API: how to read its requests and replies, and how to store and rebuild its
// streams. `Format` in api-format.js describes each function.
//
// A reply is a list of content blocks. A stream sends each block as a start event, many deltas and a stop event. These
// are stored as one "block frame", `{ index, content_block, deltas }`, with the deltas concatenated. The other events,
// such as `message_start`, are stored as they came, except `ping`. A block frame is the only frame without a `type`.
import { tryParseJson } from "../../json.js";
import { isBuiltInBlock, readExtras } from "./anthropic-tools-and-sources.js";
import { objectsIn, textIn } from "./provider-json.js";
import { namedEvent } from "./sse.js";
/** @import { Format, Json, Piece } from "../../types.js" */

/** For each type of delta that continues a text: the field with that text. */
const textFields = new Map([
  ["text_delta", "text"],
  ["thinking_delta", "thinking"],
  ["input_json_delta", "partial_json"],
]);

/** @type {Format} */
export const anthropic = {
  name: "anthropic",
  provider: "anthropic",
  // Anthropic's path, Vertex AI's `:rawPredict` and `:streamRawPredict`, and Bedrock's `/model/…/invoke`.
  urlPath: /(\/messages|(?<!count-tokens):(streamR|r)awPredict|\/model\/.+\/invoke)$/,
  // On Vertex AI and Bedrock, the model is in the URL, and the body has `anthropic_version` instead.
  isRequest: (request) => Array.isArray(request.messages) && ("model" in request || "anthropic_version" in request),
  inputsOf: ({ messages }) => objectsIn(messages).flatMap(inputsIn),
  newJoiner: () => new EventJoiner(),
  // This tells stream-compaction.js which events of the original stream it can merge.
  deltaPatterns: { concatenatedFields: /^\.delta\.(text|thinking|partial_json)$/, outputFields: /^\.delta\./ },
  encodeEvents: (stream) => stream.map(namedEvent),

  // Generates a stream from the stored frames: each block frame becomes its start, its deltas and its stop again.
  *generateStream(frames) {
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

  // Converts the stored frames into the body of a reply without a stream. The functions below read such a body.
  bodyOf(frames) {
    // The first event has content of its own if code that runs at the provider calls a tool.
    const message = frames[0]?.message;
    const blocks = frames.filter(({ type }) => !type).map(blockOf);
    return { ...message, content: [...objectsIn(message?.content), ...blocks] };
  },
  isReply: ({ content }) => Array.isArray(content),
  piecesOf: ({ content }) => objectsIn(content).flatMap(piecesIn),
  callsOf: ({ content }) =>
    objectsIn(content)
      .filter(({ type }) => type === "tool_use")
      .map(({ id, name, input, json }) => ({ id, name, args: json || JSON.stringify(input) })),
  extrasOf: readExtras,
};

/**
 * Reads a message of a request. Anthropic sends tool results inside user messages.
 * @param {Json} message
 * @returns {import("../api-format.js").Input[]}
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
  // A message without tool results is a real user message.
  return results.length > 0 ? results : [{ asks: textIn(content) }];
}

/**
 * Returns the content block of a block frame, with its deltas applied. A tool call also gets the field `json`: its
 * input as the model has written it.
 * @param {Json} frame
 */
function blockOf({ content_block, deltas }) {
  const block = { ...content_block };
  for (const { type, ...delta } of objectsIn(deltas)) {
    const field = textFields.get(type);
    if (field) {
      const blockField = field === "partial_json" ? "json" : field;
      block[blockField] = (block[blockField] ?? "") + delta[field];
    } else if (delta.citation) {
      block.citations = [...objectsIn(block.citations), delta.citation];
    } else {
      // Any other delta, such as a signature, sets fields of the block.
      for (const [name, value] of Object.entries(delta)) if (value !== null) block[name] = value;
    }
  }
  return block.json ? { ...block, input: tryParseJson(block.json) } : block;
}

/**
 * Returns what readers see live of a block or a delta. A text piece names no block: citations cut one text into
 * several blocks, which should stay one message.
 * @param {Json} block
 * @param {number} index
 * @returns {Piece[]}
 */
function piecesIn({ type, text, thinking, signature, data }, index) {
  if (type === "text" || type === "text_delta") return [{ kind: "TEXT", text }];
  // For a tool that the provider runs, the piece only marks the position of its call in the reply.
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
   * The deltas of each content block, by its index. The block frames share these lists.
   * @type {Map<number, Json[]>}
   */
  #deltas = new Map();
  /** Whether the last event, `message_stop`, has come. */
  isOver = false;

  /**
   * Adds an event, and returns what readers see live of it.
   * @param {Json} event
   */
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
    // `message_start` can have content blocks of its own.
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
