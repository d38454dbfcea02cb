// Reads the tool calls out of an interrupt of LangChain's HumanInTheLoopMiddleware, which asks a person to review them.
// One approval covers all its calls. The interrupt's `message` is JSON in one of two shapes:
//   one call:  {"type": "tool_approval", "tool_call_id", "name", "args", "description"}
//   a list:    {"action_requests": [{"name", "args", "description"}], "review_configs": [{"action_name", ...}]}
// `review_configs` says which decisions each tool allows. The first shape allows all.
import { indent, valuesIn } from "../text/json.js";

/** @import { Interrupt, InterruptEntry } from "../types.d.ts" */

/**
 * @typedef {object} ReviewedCall
 * @property {string} name
 * @property {string} arguments the original JSON text, because JSON.parse would round large numbers
 * @property {string} description
 * @property {boolean} allowsApproval
 * @property {boolean} allowsDenial
 */

/** @typedef {Partial<ReviewedCall> & {name: string}} VisibleCall */

/**
 * Returns the calls of such an interrupt. Any other one has none, so its message is shown as text.
 * @param {Interrupt} entry
 * @returns {ReviewedCall[]}
 */
export function reviewedCalls({ interrupt: { message } }) {
  if (typeof message !== "string" || !message.startsWith("{")) return [];
  try {
    const request = JSON.parse(message);
    const fields = Object.keys(request).sort().join();
    if (fields === "args,description,name,tool_call_id,type" && request.type === "tool_approval")
      return [callIn(message, () => true)];
    if (fields !== "action_requests,review_configs") return [];
    /** @type {{action_name: string, allowed_decisions: string[]}[]} */
    const configs = request.review_configs;
    /**
     * @param {string} name
     * @param {string} decision
     */
    const allows = (name, decision) =>
      configs.some((config) => config.action_name === name && config.allowed_decisions.includes(decision));
    return valuesIn(fieldIn(message, "action_requests")).map((call) => callIn(call, allows));
  } catch {
    return []; // it only looks like such a request
  }
}

/**
 * @param {string} json
 * @param {(name: string, decision: string) => boolean} allows
 * @returns {ReviewedCall}
 */
function callIn(json, allows) {
  const { name, description } = JSON.parse(json);
  return {
    name: String(name),
    arguments: fieldIn(json, "args"),
    description: String(description ?? ""),
    allowsApproval: allows(name, "approve"),
    allowsDenial: allows(name, "reject"),
  };
}

/**
 * Returns the original JSON text of a field's value, or throws.
 * @param {string} json
 * @param {string} name
 */
function fieldIn(json, name) {
  const namesAndValues = valuesIn(json); // [name, value, name, value, ...]
  const nameIndex = namesAndValues.findLastIndex((text, i) => i % 2 === 0 && JSON.parse(text) === name);
  if (nameIndex < 0) throw new TypeError(`the field ${name} is missing`);
  return namesAndValues[nameIndex + 1];
}

/**
 * Reports whether two calls have the same name and arguments.
 * @param {{name: string, arguments?: string}} a
 * @param {{name: string, arguments?: string}} b
 */
const isSameCall = (a, b) => a.name === b.name && indent(a.arguments || "{}") === indent(b.arguments || "{}");

/**
 * The calls that a person must see: the one that the interrupt names, and those in its message.
 * @param {InterruptEntry} entry
 * @returns {VisibleCall[]}
 */
export function visibleCalls(entry) {
  const { toolCall } = entry;
  const reviewed = reviewedCalls(entry);
  return toolCall && !reviewed.some((call) => isSameCall(call, toolCall)) ? [toolCall, ...reviewed] : reviewed;
}
