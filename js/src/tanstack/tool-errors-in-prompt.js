// Gives the model the exceptions of tools, for which the conversation has a fixed text.
import { readToolErrors } from "../conversation/tool-errors.js";
import { hidesError, toolFailedText } from "../events.js";
import { errorIn } from "./to-tanstack-messages.js";
/** @import { Execution, Json } from "../types.js" */

/**
 * Returns messages with the originals.
 * @param {Execution} execution
 * @param {Json[]} messages of a transcript, or from `toChatMessages`
 */
export async function withToolErrors(execution, messages) {
  if (!messages.some(isHidden)) return messages;
  const originals = await readToolErrors(execution);
  return messages.map((message) => {
    const original = isHidden(message) ? originals.get(message.toolCallId) : undefined;
    if (original === undefined) return message;
    if (hidesError(message)) return { ...message, content: original };
    // `toChatMessages` has given the message TanStack's form. The original of a held result has that form already.
    const error = errorIn(original);
    return { ...message, content: JSON.stringify({ error }), error };
  });
}

/** @param {Json} message */
const isHidden = (message) => hidesError(message) || (message.metadata?.failed && message.error === toolFailedText);
