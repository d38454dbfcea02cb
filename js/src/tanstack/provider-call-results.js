// TanStack's adapters put the result of a provider's tool, such as a web search, into the metadata of its call. So the
// cluster takes that call for an open one, and a cancel would close it as "interrupted". The host therefore gives it a
// result then, which repeats that metadata. Prompts leave this result out.
import { resultEvent } from "../events.js";
/** @import { Json } from "../types.js" */

/** A longer result stays only in the call, because both must fit into one append. */
const maxResultChars = 100_000;

/**
 * Returns the TOOL_CALL_RESULT for a call that the provider has run.
 * @param {string} toolCallId
 * @param {Json} metadata of the call
 */
export function providerResultEvent(toolCallId, metadata) {
  const shortest = { providerExecuted: true };
  const content = JSON.stringify({ ...shortest, ...metadata, tanstack: undefined });
  return resultEvent(toolCallId, content.length > maxResultChars ? shortest : content);
}

/**
 * Reports whether a result comes from `providerResultEvent`. Only its content is sure to pass a frontend and `chat`.
 * @param {unknown} content
 */
export const isProviderResult = (content) =>
  typeof content === "string" && content.startsWith('{"providerExecuted":true');
