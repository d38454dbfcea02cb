// Gives the model the exceptions of tools, for which the conversation has a fixed text.
import { readToolErrors } from "../../conversation/tool-errors.js";
import { toolFailedText } from "../../events.js";

/**
 * Returns model messages with the originals.
 * @param {import("../../types.js").Execution} execution
 * @param {any[]} messages
 */
export async function withToolErrors(execution, messages) {
  if (!messages.some(hasHiddenError)) return messages;
  const originals = await readToolErrors(execution);
  const restored = (/** @type {any} */ part) => {
    const value = isHiddenError(part) ? originals.get(part.toolCallId) : undefined;
    return value === undefined ? part : { ...part, output: { ...part.output, value } };
  };
  return messages.map((message) =>
    hasHiddenError(message) ? { ...message, content: message.content.map(restored) } : message,
  );
}

/** @param {any} message */
const hasHiddenError = ({ role, content }) => role === "tool" && Array.isArray(content) && content.some(isHiddenError);

/** @param {any} part */
const isHiddenError = ({ output }) => output?.type === "error-text" && output.value === toolFailedText;
