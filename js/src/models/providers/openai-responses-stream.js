// Reads a stream of OpenAI's Responses API. A reply is a list of output items, such as messages, reasoning and tool
// calls. The last event repeats the whole reply, so only that event is kept. From the events before it, this file takes
// the pieces of output that the run publishes live.
import { isBuiltInItem } from "./openai-responses-tools-and-sources.js";
import { objectsIn } from "./provider-json.js";
/** @import { Format, Json, Piece } from "../../types.js" */

const textDeltaType = /^response\.(output_text|refusal|reasoning_text|reasoning_summary_text)\.delta$/;

/**
 * Tells stream-compaction.js which events of the original stream it can merge: "Hel" and "lo" become "Hello". A pattern
 * for fields matches a field's path in an event, which begins with a dot, such as `.delta`.
 * @type {Format["deltaPatterns"]}
 */
export const deltaPatterns = {
  eventTypes: /(text|refusal|arguments|input|code|command|diff)\.delta$/,
  concatenatedFields: /^\.(delta|logprobs)$/,
  latestValueFields: /^\.(obfuscation|sequence_number)$/,
  // The fields that count as the model's output, so that a merge must not lose them. These are all fields except
  // `item_id` and indexes such as `output_index`.
  outputFields: /^\.(?!item_id$|\w+_index$)/,
};

/** Reads the events of one stream. It keeps the event to store, and returns the output that readers see live. */
export class EventJoiner {
  /**
   * The events ("frames") that the step stores: only the last event, once it has come.
   * @type {Json[]}
   */
  frames = [];
  isOver = false;
  /**
   * The `response.output_item.done` events so far.
   * @type {Json[]}
   */
  #doneEvents = [];
  /**
   * The types of the items that have been published, by their indexes.
   * @type {Map<unknown, string>}
   */
  #publishedTypes = new Map();

  /**
   * Reads an event, and returns the output to publish.
   * @param {Json} event
   */
  add(event) {
    const { type, item } = event;
    if (type === "response.completed" || type === "response.incomplete") return this.#end(event);
    const index = itemIndexOf(event);
    const isItemDone = type === "response.output_item.done";
    if (isItemDone) this.#doneEvents.push(event);
    // An item that has had no deltas is published as a whole. A built-in tool call is published as soon as it begins.
    if (item && !this.#publishedTypes.has(index) && (isItemDone || isBuiltInItem(item))) {
      this.#publishedTypes.set(index, item.type);
      return piecesIn(item, index);
    }
    return textDeltaType.test(type) ? this.#addTextDelta(event, index) : [];
  }

  bodySoFar() {
    return { output: this.#doneItems() };
  }

  isComplete() {
    return this.isOver;
  }

  /**
   * @param {Json} event
   * @param {number} index of its item
   */
  #addTextDelta({ type, delta, summary_index }, index) {
    const isReasoning = type.startsWith("response.reasoning");
    this.#publishedTypes.set(index, isReasoning ? "reasoning" : "message");
    return [pieceOf(isReasoning ? "REASONING" : "TEXT", delta, index, summary_index)];
  }

  /**
   * Keeps the last event, and returns the output that has not been published yet.
   * @param {Json} event
   */
  #end({ response, ...event }) {
    // Some servers leave the output out of the last event.
    const output = response.output?.length > 0 ? response.output : this.#doneItems();
    // The stream that is generated from the stored event numbers its events anew, so the old number is dropped.
    this.frames = [{ ...event, response: { ...response, output }, sequence_number: undefined }];
    this.isOver = true;
    // Some servers stream only some items, with other indexes. So items are compared by type.
    const publishedTypes = [...this.#publishedTypes.values()];
    return objectsIn(output)
      .filter(({ type }) => !publishedTypes.includes(type))
      .flatMap(piecesIn);
  }

  #doneItems() {
    return this.#doneEvents.sort((a, b) => a.output_index - b.output_index).map(({ item }) => item);
  }
}

/**
 * Returns the index of the item that an event is about. llama.cpp sends none, so the item's id can stand in.
 * @param {Json} event
 */
const itemIndexOf = ({ output_index, item_id, item }) => output_index ?? item_id ?? item?.id;

/**
 * Returns the output of a whole item. A call of a tool that the provider defines ("built-in") gives a TOOL piece, which
 * only marks its position among the texts. A call of the program's tools gives none.
 * @type {(item: Json, index: number) => Piece[]}
 */
export function piecesIn(item, index) {
  if (item.type !== "message" && item.type !== "reasoning") return isBuiltInItem(item) ? [{ kind: "TOOL" }] : [];
  const contentKind = item.type === "reasoning" ? "REASONING" : "TEXT";
  return [
    ...objectsIn(item.summary).map(({ text }, summaryIndex) => pieceOf("REASONING", text, index, summaryIndex)),
    ...objectsIn(item.content).map(({ text, refusal }) => pieceOf(contentKind, text ?? refusal, index)),
  ];
}

/**
 * Returns a piece of text. Pieces with the same `block` become one message.
 * @param {Piece["kind"]} kind
 * @param {unknown} text
 * @param {number} itemIndex
 * @param {number} [summaryIndex] of the part, in a summary of reasoning
 * @returns {Piece}
 */
const pieceOf = (kind, text, itemIndex, summaryIndex) => ({ kind, text, block: `${itemIndex}.${summaryIndex}` });
