// Reads the extras of a reply of Anthropic: the calls and results of tools that the provider defines ("built-in"), and
// cited sources (see built-in-tools-and-sources.js). Such a reply is a list of content blocks.
import { objectsIn } from "./provider-json.js";
import { placeholderExtra, sourceExtra } from "./built-in-tools-and-sources.js";
/** @import { Json } from "../../types.js" */
/** @import { Extra } from "./built-in-tools-and-sources.js" */

/** The types of the blocks that are not extras themselves. A text can still have citations. */
const ordinaryBlockTypes = new Set(["text", "thinking", "redacted_thinking", "tool_use"]);

/** @param {Json} body */
export const readExtras = ({ content }) => objectsIn(content).flatMap(readAnthropicBlock);

/**
 * Reports whether a content block of Anthropic calls a built-in tool, such as `server_tool_use` or `mcp_tool_use`.
 * @param {Json} block
 */
export const isBuiltInBlock = ({ type }) => String(type).endsWith("_tool_use");

/**
 * @param {Json} block
 * @returns {Extra[]}
 */
function readAnthropicBlock(block) {
  if (isBuiltInBlock(block)) return [{ id: block.id, name: String(block.name), args: block.input }];
  // A block that names a tool call is the result of a built-in tool.
  if (block.tool_use_id) {
    const failed = Boolean(block.is_error || block.content?.error_code);
    return [{ id: block.tool_use_id, result: block.content ?? "", failed }];
  }
  if (ordinaryBlockTypes.has(block.type)) return objectsIn(block.citations).map(sourceExtra);
  // Readers get only the type of an unknown block.
  return [placeholderExtra("anthropic", block.type)];
}
