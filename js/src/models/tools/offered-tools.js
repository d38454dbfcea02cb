// A model can call a tool that does not exist. This file tells such a name from those that the request has offered.
import { objectsIn } from "../providers/provider-json.js";
/** @import { Json } from "../../types.js" */

/**
 * Returns false only if a request lists all its tools, and none has this name.
 * @param {Json} body of a request to any of the APIs
 * @param {string} name
 */
export function mayHaveOffered(body, name) {
  const names = namesIn(body);
  // A stored prompt of OpenAI and a cache of Gemini have tools that the request does not show.
  const hasHiddenTools = Boolean(body.prompt || body.cachedContent || body.cached_content);
  // So does a tool search, if the provider keeps the conversation.
  const keepsLoadedTools = Boolean(body.previous_response_id || body.conversation) && names.includes("tool_search");
  return names.length === 0 || hasHiddenTools || keepsLoadedTools || names.includes(name);
}

/**
 * Returns the names of the tools in a request, or in a part of it that groups tools.
 * @param {Json} owner
 * @returns {unknown[]}
 */
function namesIn(owner) {
  const lists = [owner.tools, owner.functions, owner.functionDeclarations, owner.function_declarations];
  const tools = lists.flatMap(objectsIn);
  const names = tools.flatMap((tool) => tool.function?.name ?? tool.custom?.name ?? tool.name ?? tool.type ?? []);
  // An item of the input can add tools, as the output of a tool search does.
  return [...names, ...[...tools, ...objectsIn(owner.input)].flatMap(namesIn)];
}
