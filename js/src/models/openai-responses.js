// The wire format of OpenAI's Responses API: how to read requests and replies, and how to store and rebuild streams.
// `Format` in wire.js describes each function.
//
// A reply is a list of output items, such as messages, reasoning and tool calls. The last event of a stream repeats the
// whole reply, so only that event is stored, and the other events can be generated from it.
import { isBuiltInItem } from "./built-in-tools-and-citations.js";
import { objectsIn, outputTokensOf, textIn } from "./wire.js";
import { namedEvent } from "./sse.js";
/** @import { Format, Json, Piece } from "../types.js" */

/**
 * For each type of tool call: the field with its input, and the NAME in the events `response.NAME.delta` that stream
 * it.
 * @type {Map<string, string[]>}
 */
const streamedInputs = new Map([
  ["function_call", ["arguments", "function_call_arguments"]],
  ["custom_tool_call", ["input", "custom_tool_call_input"]],
  ["mcp_call", ["arguments", "mcp_call_arguments"]],
  ["code_interpreter_call", ["code", "code_interpreter_call_code"]],
]);
/**
 * For each type of content part: the field with its text, and the NAME in the events that stream it.
 * @type {Map<string, string[]>}
 */
const streamedTexts = new Map([
  ["output_text", ["text", "output_text"]],
  ["refusal", ["refusal", "refusal"]],
  ["reasoning_text", ["text", "reasoning_text"]],
  ["summary_text", ["text", "reasoning_summary_text"]],
]);

/** @type {Format} */
export const responses = {
  name: "responses",
  provider: "openai",
  path: /\/responses$/,
  accepts: (request) => "model" in request || "input" in request || "prompt" in request,
  // `input` is a list of items, or only a text. In the result, `asks` marks a user message, and has its text.
  inputsOf: ({ input }) => (typeof input === "string" ? [{ asks: input }] : objectsIn(input).flatMap(inputsIn)),
  // The reply repeats these fields of the request. They are not stored, but filled in again from the request.
  echoes: [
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
  joiner: () => new EventJoiner(),
  // The original stream is stored, too, and stream-compaction.js joins its neighbouring deltas. These patterns tell it
  // how. The first three match the path of a field in an event.
  deltas: {
    // The fields whose values are concatenated.
    grows: /^\.(delta|logprobs)$/,
    // The fields that change in each event. Only their newest value is kept.
    counts: /^\.(obfuscation|sequence_number)$/,
    // The fields with output of the model: all except `item_id` and indexes such as `output_index`. An event with
    // output that `grows` does not list is not joined.
    says: /^\.(?!item_id$|\w+_index$)/,
    // The types of the events that can be joined at all, such as `response.output_text.delta`.
    types: /(text|refusal|arguments|input|code|command|diff)\.delta$/,
  },
  eventsOf: (stream) => stream.map(namedEvent),

  // Generates a whole stream from the stored last event. That is needed if the original stream is not stored.
  *streamOf([last]) {
    const begun = { ...last.response, status: "in_progress", output: [], usage: null, incomplete_details: null };
    const events = [
      { type: "response.created", response: begun },
      { type: "response.in_progress", response: begun },
      ...objectsIn(last.response.output).flatMap((item, at) => [...itemEvents(item, at)]),
      last,
    ];
    for (const [sequence_number, event] of events.entries()) yield { ...event, sequence_number };
  },

  bodyOf: ([last]) => last?.response ?? {},
  isReply: ({ output }) => Array.isArray(output),
  piecesOf: ({ output }) => objectsIn(output).flatMap(piecesIn),
  callsOf: ({ output }) => objectsIn(output).filter(isCall).map(callOf),
  usageOf: ({ model, usage }) => [
    {
      model,
      inputTokens: usage?.input_tokens,
      outputTokens: outputTokensOf(usage?.input_tokens, usage?.output_tokens, usage?.total_tokens),
      totalTokens: usage?.total_tokens,
      reasoningTokens: usage?.output_tokens_details?.reasoning_tokens,
      cachedInputTokens: usage?.input_tokens_details?.cached_tokens,
      cacheWriteInputTokens: usage?.input_tokens_details?.cache_write_tokens,
    },
  ],
};

/** @param {Json} item */
const isCall = ({ type }) => type === "function_call" || type === "custom_tool_call";

/** @param {Json} item */
const callOf = (item) => ({ id: item.call_id, name: item.name, args: item.arguments ?? JSON.stringify(item.input) });

/**
 * Reads an item of a request as a user message (`asks`), a tool result, or a part of a reply with its tool calls.
 * @param {Json} item
 * @returns {import("./wire.js").Input[]}
 */
function inputsIn(item) {
  if (item.role === "user") return [{ asks: textIn(item.content) }];
  if (/_output$/.test(item.type)) return [{ id: item.call_id, content: item.output }];
  if (isCall(item)) return [{ calls: [callOf(item)] }];
  return item.role === "assistant" ? [{ calls: [] }] : [];
}

/**
 * Returns a piece of text for the readers of the run. Pieces with the same `block` become one message.
 * @param {boolean} isReasoning
 * @param {unknown} text
 * @param {number} item the index of the output item
 * @param {number} [part] the index of the part, in a summary of reasoning
 * @returns {Piece}
 */
const pieceOf = (isReasoning, text, item, part) => ({
  kind: isReasoning ? "REASONING" : "TEXT",
  text,
  block: `${item}.${part}`,
});

/**
 * Returns what readers see live of an output item.
 * @type {(item: Json, at: number) => Piece[]}
 */
function piecesIn(item, at) {
  if (item.type !== "message" && item.type !== "reasoning") return isBuiltInItem(item) ? [{ kind: "TOOL" }] : [];
  return [
    ...objectsIn(item.summary).map(({ text }, part) => pieceOf(true, text, at, part)),
    ...objectsIn(item.content).map(({ text, refusal }) => pieceOf(item.type === "reasoning", text ?? refusal, at)),
  ];
}

/** Finds the text that readers see live in the events of a stream, and keeps only the last event. */
class EventJoiner {
  /** @type {Json[]} */
  frames = [];
  /**
   * The `response.output_item.done` events so far.
   * @type {Json[]}
   */
  #doneEvents = [];
  /**
   * The types of the items that readers have got, by their indexes.
   * @type {Map<unknown, string>}
   */
  #streamedTypes = new Map();
  isOver = false;

  /** @param {Json} event */
  add(event) {
    const { type, item } = event;
    const isDone = type === "response.output_item.done";
    const at = event.output_index ?? event.item_id ?? item?.id; // llama.cpp sends no index
    if (type === "response.completed" || type === "response.incomplete") return this.#end(event);
    if (isDone) this.#doneEvents.push(event);
    // An item that has had no deltas is shown as a whole. A built-in tool call is shown as soon as it begins.
    if (item && !this.#streamedTypes.has(at) && (isDone || isBuiltInItem(item))) {
      this.#streamedTypes.set(at, item.type);
      return piecesIn(item, at);
    }
    const textDelta = /^response\.(output_text|refusal|reasoning_text|reasoning_summary_text)\.delta$/.exec(type);
    if (!textDelta) return [];
    const isReasoning = type.startsWith("response.reasoning");
    this.#streamedTypes.set(at, isReasoning ? "reasoning" : "message");
    return [pieceOf(isReasoning, event.delta, at, event.summary_index)];
  }

  /**
   * Keeps the last event, and returns what readers have not seen yet. Some servers leave the output out of that event,
   * so it is filled in. Others stream only some items, with other indexes, so items are compared by type.
   * @param {Json} event
   */
  #end({ response, ...event }) {
    const output =
      response.output?.length > 0
        ? response.output
        : this.#doneEvents.sort((a, b) => a.output_index - b.output_index).map(({ item }) => item);
    this.frames = [{ ...event, response: { ...response, output }, sequence_number: undefined }];
    this.isOver = true;
    return objectsIn(output)
      .filter(({ type }) => ![...this.#streamedTypes.values()].includes(type))
      .flatMap(piecesIn);
  }

  isComplete() {
    return this.isOver;
  }
}

/**
 * Generates the events that stream one output item: its start without content, the content, and its end.
 * @param {Json} item
 * @param {number} output_index
 */
function* itemEvents(item, output_index) {
  const position = { item_id: item.id, output_index };
  // For a tool call, `field` has its input, and `name` is part of the event types. Other items have neither.
  const [field, name] = streamedInputs.get(item.type) ?? [];
  const hasInput = typeof item[field] === "string";
  const lists = ["summary", "content"].filter(
    (list) => ["message", "reasoning"].includes(item.type) && Array.isArray(item[list]),
  );
  const empty = {
    ...(item.status && { status: "in_progress" }),
    ...(hasInput && { [field]: "" }),
    ...Object.fromEntries(lists.map((list) => [list, []])),
  };
  yield { type: "response.output_item.added", output_index, item: { ...item, ...empty } };
  for (const list of lists) {
    for (const [at, part] of objectsIn(item[list]).entries())
      yield* partEvents(list === "summary" ? "reasoning_summary_part" : "content_part", part, {
        ...position,
        [`${list}_index`]: at,
      });
  }
  if (hasInput) {
    yield { type: `response.${name}.delta`, ...position, delta: item[field] };
    yield { type: `response.${name}.done`, ...position, name: item.name, [field]: item[field] };
  }
  yield { type: "response.output_item.done", output_index, item };
}

/**
 * Generates the events that stream one part of an item.
 * @param {string} kind the name of the part in the event types
 * @param {Json} part
 * @param {Json} position
 */
function* partEvents(kind, part, position) {
  const [field, name] = streamedTexts.get(part.type) ?? [];
  const { annotations, logprobs } = part;
  yield {
    type: `response.${kind}.added`,
    ...position,
    part: name ? { ...part, [field]: "", annotations: annotations && [], logprobs: logprobs && [] } : part,
  };
  if (name) {
    yield { type: `response.${name}.delta`, ...position, delta: part[field], logprobs };
    for (const [annotation_index, annotation] of objectsIn(annotations).entries())
      yield { type: "response.output_text.annotation.added", ...position, annotation_index, annotation };
    yield { type: `response.${name}.done`, ...position, [field]: part[field], logprobs };
  }
  yield { type: `response.${kind}.done`, ...position, part };
}
