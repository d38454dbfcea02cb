// Generates a whole stream of OpenAI's Responses API from its last event, which repeats the reply. That is needed if
// the original stream is not stored. A reply is a list of items, and a message or a reasoning item has parts. Each item
// and each part is streamed as an `added` event without content, one delta with all content, and a `done` event.
import { objectsIn } from "./provider-json.js";
/** @import { Json } from "../../types.js" */

/**
 * @typedef {Object} StreamedText
 * @property {string} field the field with the text
 * @property {string} eventName the NAME in the event types `response.NAME.delta` and `response.NAME.done`
 */

/**
 * The input of each type of tool call.
 * @type {Map<string, StreamedText>}
 */
const streamedInputs = new Map([
  ["function_call", { field: "arguments", eventName: "function_call_arguments" }],
  ["custom_tool_call", { field: "input", eventName: "custom_tool_call_input" }],
  ["mcp_call", { field: "arguments", eventName: "mcp_call_arguments" }],
  ["code_interpreter_call", { field: "code", eventName: "code_interpreter_call_code" }],
]);

/**
 * The text of each type of part.
 * @type {Map<string, StreamedText>}
 */
const streamedTexts = new Map([
  ["output_text", { field: "text", eventName: "output_text" }],
  ["refusal", { field: "refusal", eventName: "refusal" }],
  ["reasoning_text", { field: "text", eventName: "reasoning_text" }],
  ["summary_text", { field: "text", eventName: "reasoning_summary_text" }],
]);

/**
 * Yields all events of a stream.
 * @param {Json[]} frames the stored events of the stream. For this API, only the last event is stored
 */
export function* generateStream([lastEvent]) {
  const { response } = lastEvent;
  const begun = { ...response, status: "in_progress", output: [], usage: null, incomplete_details: null };
  const events = [
    { type: "response.created", response: begun },
    { type: "response.in_progress", response: begun },
    ...objectsIn(response.output).flatMap((item, index) => [...itemEvents(item, index)]),
    lastEvent,
  ];
  for (const [sequence_number, event] of events.entries()) yield { ...event, sequence_number };
}

/**
 * @param {Json} item
 * @param {number} output_index
 */
function* itemEvents(item, output_index) {
  const position = { item_id: item.id, output_index };
  yield { type: "response.output_item.added", output_index, item: withoutContent(item) };
  for (const list of partListsOf(item)) {
    const partName = list === "summary" ? "reasoning_summary_part" : "content_part";
    for (const [index, part] of objectsIn(item[list]).entries())
      yield* partEvents(partName, part, { ...position, [`${list}_index`]: index });
  }
  const input = streamedInputOf(item);
  if (input) {
    const { field, eventName } = input;
    yield { type: `response.${eventName}.delta`, ...position, delta: item[field] };
    yield { type: `response.${eventName}.done`, ...position, name: item.name, [field]: item[field] };
  }
  yield { type: "response.output_item.done", output_index, item };
}

/**
 * Returns an item as it is when it begins.
 * @param {Json} item
 */
function withoutContent(item) {
  const empty = { ...item };
  if (item.status) empty.status = "in_progress";
  const input = streamedInputOf(item);
  if (input) empty[input.field] = "";
  for (const list of partListsOf(item)) empty[list] = [];
  return empty;
}

/**
 * Returns the names of the fields in which an item has parts.
 * @param {Json} item
 */
function partListsOf(item) {
  if (item.type !== "message" && item.type !== "reasoning") return [];
  return ["summary", "content"].filter((list) => Array.isArray(item[list]));
}

/**
 * Returns how the input of a tool call is streamed, or undefined for an item without such an input.
 * @param {Json} item
 */
function streamedInputOf(item) {
  const input = streamedInputs.get(item.type);
  return input && typeof item[input.field] === "string" ? input : undefined;
}

/**
 * @param {string} partName the name of the part in the event types
 * @param {Json} part
 * @param {Json} position the fields that say to which item and part an event belongs
 */
function* partEvents(partName, part, position) {
  const text = streamedTexts.get(part.type);
  if (text) {
    const { field, eventName } = text;
    const { annotations, logprobs } = part;
    const emptyPart = { ...part, [field]: "", annotations: annotations && [], logprobs: logprobs && [] };
    yield { type: `response.${partName}.added`, ...position, part: emptyPart };
    yield { type: `response.${eventName}.delta`, ...position, delta: part[field], logprobs };
    for (const [annotation_index, annotation] of objectsIn(annotations).entries())
      yield { type: "response.output_text.annotation.added", ...position, annotation_index, annotation };
    yield { type: `response.${eventName}.done`, ...position, [field]: part[field], logprobs };
  } else {
    yield { type: `response.${partName}.added`, ...position, part };
  }
  yield { type: `response.${partName}.done`, ...position, part };
}
