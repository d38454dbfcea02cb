// The id of a tool call in the log can differ from the one that the model's provider uses: the log shortens long ids.
// This file translates the ids in both directions, in the parts of a reply and in a prompt.
import { numberedCalls, shortIdOf } from "../../conversation/tool-call-ids.js";

/**
 * Shortens a call id that is too long for the log. The long id goes into the metadata of the call, which the SDK and
 * the frontend carry into later prompts.
 * @param {any} part
 */
export async function withShortId(part) {
  const idField = "toolCallId" in part ? "toolCallId" : "id";
  const callId = part[idField];
  const short = await shortIdOf(callId);
  if (!short) return part;
  return {
    ...part,
    [idField]: short,
    ...(part.type === "tool-call" && { providerMetadata: { ...part.providerMetadata, runlog: { callId } } }),
  };
}

/**
 * Returns a prompt with the call ids that the provider gets, and without runlog's metadata. A shortened id becomes the
 * long one again. An id that several calls of the prompt have is numbered: `a`, `a--2`, `a--3`.
 * @param {any[]} prompt
 */
export function withNumberedCalls(prompt) {
  const { ofCall, ofResult } = numberedCalls();
  const numbered = (/** @type {any} */ part) => {
    if (!part.toolCallId) return part;
    const { runlog, ...others } = part.providerOptions ?? {};
    const toolCallId = part.type === "tool-call" ? ofCall(part.toolCallId, runlog?.callId) : ofResult(part.toolCallId);
    return {
      ...part,
      toolCallId,
      ...(runlog && { providerOptions: Object.keys(others).length > 0 ? others : undefined }),
    };
  };
  return prompt.map((message) =>
    Array.isArray(message.content) ? { ...message, content: message.content.map(numbered) } : message,
  );
}
