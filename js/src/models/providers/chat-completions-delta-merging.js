// Merges the deltas of a Chat Completions stream into one message: `{ role: "assistant", content: "Hel" }` and
// `{ role: "assistant", content: "lo" }` become `{ role: "assistant", content: "Hello" }`. The servers that copy this
// API differ in how they split a reply, so most rules here are for their habits.
import { isObject } from "../../json.js";
import { emptyObject } from "./provider-json.js";
/** @import { Json } from "../../types.js" */

/** The fields of a delta whose strings are concatenated. */
const textFields = new Set([
  "content",
  "refusal",
  "reasoning",
  "reasoning_content",
  "reasoning_text",
  "arguments",
  "input",
  "data",
  "transcript",
  "text",
  "summary",
  "thinking",
]);

/** The fields that some servers repeat in each chunk. Their newest value counts. */
const labelFields = new Set(["role", "id", "type", "name", "format", "channel"]);

/** The types of the list items whose text can continue in the next item. */
const continuableTypes = new Set(["reasoning.text", "reasoning.summary", "text", "thinking"]);

/**
 * Merges a delta into an object, and returns that object.
 * @param {Json} into an object without a prototype
 * @param {Json} delta
 */
export function mergeDelta(into, delta) {
  for (const [name, value] of Object.entries(delta)) into[name] = mergeValues(name, into[name], value);
  return into;
}

/**
 * Texts and lists are concatenated, objects are merged, and other values are replaced. A null erases nothing.
 * @param {string} name of the field
 * @param {unknown} before
 * @param {unknown} next
 * @returns {unknown}
 */
function mergeValues(name, before, next) {
  if (next === null || next === undefined) return before === undefined ? next : before;
  if (Array.isArray(next)) return mergeLists(listOf(before), next);
  if (isObject(next)) return mergeDelta(isObject(before) ? before : emptyObject(), next);
  if (typeof next !== "string") return next;
  if (Array.isArray(before)) return mergeLists(before, listOf(next));
  return typeof before === "string" ? mergeStrings(name, before, next) : next;
}

/**
 * @param {string} name of the field
 * @param {string} before
 * @param {string} next
 */
function mergeStrings(name, before, next) {
  if (labelFields.has(name)) return next || before;
  const isText = textFields.has(name) || next !== before; // an unknown field counts as a text unless it repeats
  return isText ? before + next : before;
}

/**
 * Appends items to a list. An item that continues the text of the last one is merged into it, unless that one has a
 * `signature`, with which a provider closes a piece of reasoning.
 * @param {any[]} list
 * @param {any[]} items
 */
function mergeLists(list, items) {
  for (const item of items) {
    const last = list.at(-1);
    if (!continuableTypes.has(item?.type)) list.push(item);
    else if (last?.type === item.type && last.index === item.index && !last.signature) mergeDelta(last, item);
    else list.push(mergeDelta(emptyObject(), item));
  }
  return list;
}

/**
 * Returns content as a list of parts. Mistral sends a list while the model thinks, and a string afterwards.
 * @param {unknown} value
 * @returns {any[]}
 */
function listOf(value) {
  if (Array.isArray(value)) return value;
  if (typeof value !== "string" || value === "") return [];
  // Later deltas are joined into the item, so it must have no prototype that a field `__proto__` could reach.
  return [Object.assign(emptyObject(), { type: "text", text: value })];
}

/**
 * Merges the delta of a tool call into the call that it continues, or adds a new call.
 * @param {Json[]} calls
 * @param {Json} delta
 */
export function mergeToolCallDelta(calls, delta) {
  const last = calls.findLast((call) => !hasIndex(delta) || call.index === delta.index);
  if (last && !beginsNewCall(delta, last)) mergeDelta(last, delta);
  else calls.push(mergeDelta(emptyObject(), delta));
}

/**
 * Some servers give all calls the same index, or none. So a delta with a tool name also begins a new call if it has
 * another id, or neither an id nor an index.
 * @param {Json} delta
 * @param {Json} last the call that it would otherwise continue
 */
function beginsNewCall(delta, last) {
  if (!delta.function?.name || !last.function?.name) return false;
  return delta.id ? delta.id !== last.id : !hasIndex(delta);
}

/** @param {Json} delta */
const hasIndex = (delta) => typeof delta.index === "number";
