// Converts AG-UI messages into the messages that the AI SDK gives a model. It goes through UI messages, which already
// join each call with its approval and result.
import { leftOutNote } from "../../conversation/rejected-attachment-notes.js";
import { filterUntrustedInstructions } from "../../conversation/untrusted-instructions.js";
import { hasSummary } from "../../events.js";
import { checkOptions } from "../../options/option-checks.js";
import { contentOf } from "./model-message-parts.js";
import { PromptBuilder } from "./prompt-builder.js";
import { withoutRoleOptions, withoutOrphanedItemIds } from "./provider-options-filter.js";
import { toUIMessages } from "./to-ui-messages.js";
import { defined } from "./ui-message-parts.js";

/**
 * Returns a conversation in which each call has a result, or a decision that the SDK will act on.
 * @param {Parameters<typeof toUIMessages>[0]} history
 * @param {{ tools?: Record<string, any>, allowUntrustedInstructions?: boolean }} [options]
 * @returns {Promise<any[]>}
 */
export async function toModelMessages(history, options) {
  const { tools, allowUntrustedInstructions } = checkOptions("toModelMessages", options);
  const { messages: logged, interrupts } = Array.isArray(history) ? { messages: history, interrupts: [] } : history;
  const prompt = new PromptBuilder(logged, tools);
  const uiMessages = toUIMessages({
    messages: filterUntrustedInstructions(logged, allowUntrustedInstructions).map(withPlainCalls),
    interrupts,
  });
  for (const message of uiMessages) {
    const { role, parts } = message;
    if (role === "system") prompt.add(systemMessage(parts));
    if (role === "user") prompt.add(userMessage(parts, message === uiMessages.at(-1)));
    if (role === "assistant") await prompt.addReply(parts);
  }
  const lacksReasoning = hasLostReasoning(logged);
  const messages = prompt.messages().map(withoutRoleOptions);
  // OpenAI rejects the item ids of a reply whose reasoning is missing, so `withoutOrphanedItemIds` removes them.
  return lacksReasoning ? messages.map(withoutOrphanedItemIds) : messages;
}

/**
 * A summary removes the older reasoning, unless the node has marked the history as keeping it.
 * @param {any[]} messages
 */
function hasLostReasoning(messages) {
  return hasSummary(messages) && !messages.some(({ metadata }) => metadata?.["runlog.keepsReasoning"]);
}

/** @param {any[]} parts of a UI message */
function systemMessage(parts) {
  const content = parts.map(({ text }) => text ?? "").join("");
  return defined({ role: "system", content, providerOptions: parts[0]?.providerMetadata });
}

/**
 * @param {any[]} parts of a UI message
 * @param {boolean} isNewest whether the message ends the conversation. Only then may an invalid file fail the run
 */
function userMessage(parts, isNewest) {
  const usableParts = isNewest ? parts : parts.map(withValidFile);
  return { role: "user", content: usableParts.flatMap(contentOf) };
}

/**
 * Makes the calls of a provider's built-in tools ordinary calls, if the durable fetch has recorded them. They do not
 * have the form that the SDK's providers expect of their own tools.
 * @param {any} message
 */
const withPlainCalls = (message) => ({
  ...message,
  toolCalls: message.toolCalls?.map((/** @type {any} */ call) => ({
    ...call,
    metadata: { ...call.metadata, providerTool: undefined },
  })),
});

/**
 * Replaces a file without a valid URL with a note. The file has failed its own run, and must not fail the later ones.
 * @param {any} part
 */
function withValidFile(part) {
  const isInvalidFile = part.type === "file" && !part.providerReference && !URL.canParse(part.url);
  return isInvalidFile ? leftOutNote : part;
}
