// Reads the extras of a reply of OpenAI's Responses API: the calls of tools that the provider defines ("built-in"),
// generated images, and cited sources (see built-in-tools-and-sources.js). Such a reply is a list of items.
import { objectsIn, pickFields } from "./provider-json.js";
import { base64FileExtra, placeholderExtra, sourceExtra } from "./built-in-tools-and-sources.js";
/** @import { Json } from "../../types.js" */
/** @import { Extra } from "./built-in-tools-and-sources.js" */

/** The fields of an item with the outcome of a tool call. */
const outcomeFields = new Set(["status", "output", "outputs", "result", "results", "error"]);
/** The fields that identify an item. All fields in neither set are the arguments of the tool. */
const identityFields = new Set(["id", "type", "call_id", "fingerprint"]);

/** @param {Json} body */
export const readExtras = ({ output }) => objectsIn(output).flatMap(readResponsesItem);

/**
 * @param {Json} item
 * @returns {Extra[]}
 */
function readResponsesItem(item) {
  const { type } = item;
  if (isBuiltInItem(item)) return readBuiltInItem(item);
  if (isToolOutput(type)) return [{ id: item.call_id, result: pickFields(item, (name) => !identityFields.has(name)) }];
  if (type === "message") return objectsIn(item.content).flatMap(readResponsesPart);
  if (type === "reasoning" || isProgramToolCall(type)) return [];
  return [placeholderExtra("openai", type)];
}

/** @param {unknown} type of an item */
const isProgramToolCall = (type) => type === "function_call" || type === "custom_tool_call";

/** @param {unknown} type of an item, such as `shell_call_output` */
const isToolOutput = (type) => String(type).endsWith("_output");

/**
 * Reports whether an item of the Responses API calls a built-in tool, such as `web_search_call`, or requests the
 * approval of one, such as `mcp_approval_request`.
 * @param {Json} item
 */
export function isBuiltInItem({ type, call_id }) {
  if (isProgramToolCall(type) || isToolOutput(type)) return false;
  return Boolean(call_id) || String(type).endsWith("_call") || String(type).endsWith("_approval_request");
}

/**
 * @param {Json} part of a message's content
 * @returns {Extra[]}
 */
function readResponsesPart(part) {
  if ("text" in part || "refusal" in part) return objectsIn(part.annotations).map(sourceExtra);
  return [placeholderExtra("openai", part.type)];
}

/**
 * Reads an item for which `isBuiltInItem` is true.
 * @param {Json} item
 * @returns {Extra[]}
 */
function readBuiltInItem(item) {
  const type = String(item.type);
  const id = item.call_id || item.id;
  const argumentFields = pickFields(item, (name) => !identityFields.has(name) && !outcomeFields.has(name));
  // An approval request is named after its type, so that it does not look like a call of the tool that it is about.
  if (type.endsWith("_request")) return [{ id, name: type, args: argumentFields }];

  const call = { id, name: String(item.name || type.replace(/_call$/, "")), args: item.arguments ?? argumentFields };
  const resultIsAnotherItem = item.call_id || type === "tool_search_call";
  return resultIsAnotherItem ? [call] : withResult(call, item);
}

/**
 * Completes a tool call whose item also has its result.
 * @param {Extra} call
 * @param {Json} item
 * @returns {Extra[]}
 */
function withResult(call, item) {
  if (String(item.type) === "image_generation_call" && item.result) {
    // The result is the image as base64. It becomes a file, so the tool call gets only a status as its result.
    const image = base64FileExtra(`image/${item.output_format ?? "png"}`, item.result);
    return [{ ...call, result: { status: "completed" } }, image];
  }
  const failed = item.status === "failed" || Boolean(item.error);
  return [{ ...call, result: pickFields(item, (name) => outcomeFields.has(name)), failed }];
}
