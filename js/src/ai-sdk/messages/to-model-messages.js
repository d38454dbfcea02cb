// Converts AG-UI messages into the messages that the AI SDK gives a model. It goes through UI messages, which already
// join each call with its approval and result.
import { askedCallIds, mayHaveBegun, withEffectWarning } from "../../conversation/cut-off-calls.js";
import { leftOutNote } from "../../conversation/rejected-attachment-notes.js";
import { filterUntrustedInstructions } from "../../conversation/untrusted-instructions.js";
import { hasSummary } from "../../events.js";
import { checkOptions } from "../../options/option-checks.js";
import { sdkFieldsOf } from "./event-metadata.js";
import { contentOf } from "./model-message-parts.js";
import { withoutAbandonedCalls } from "./open-provider-calls.js";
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
    messages: filterUntrustedInstructions(withEffectWarnings(history), allowUntrustedInstructions).map(withPlainCalls),
    interrupts,
  });
  for (const message of uiMessages) {
    const { role, parts } = message;
    if (role === "system") prompt.add(systemMessage(parts));
    if (role === "user") prompt.add(userMessage(parts, message === uiMessages.at(-1)));
    if (role === "assistant") await prompt.addReply(parts);
  }
  const lacksReasoning = hasLostReasoning(logged);
  const messages = withoutAbandonedCalls(prompt.messages()).map(withoutRoleOptions);
  // OpenAI rejects the item ids of a reply whose reasoning is missing, so `withoutOrphanedItemIds` removes them.
  return lacksReasoning ? messages.map(withoutOrphanedItemIds) : messages;
}

/**
 * Returns the messages of a history, with a warning in each result of a call that may have taken effect.
 * @param {Parameters<typeof toUIMessages>[0]} history
 * @returns {any[]}
 */
function withEffectWarnings(history) {
  const messages = Array.isArray(history) ? history : history.messages;
  if (!messages.some(({ metadata }) => metadata?.interrupted)) return messages;
  // Without the interrupts, any call may have been approved.
  const askedIds = Array.isArray(history) || !history.interrupts ? undefined : askedCallIds(history);
  const calls = new Map(messages.flatMap(({ toolCalls }) => toolCalls ?? []).map((call) => [call.id, call]));
  return messages.map((message) => {
    const { toolCallId, content, metadata } = message;
    const call = calls.get(toolCallId);
    // A provider's package turns the error of a built-in tool into a code. Only a dynamic tool, as of MCP, keeps its
    // text.
    const { providerExecuted, dynamic } = sdkFieldsOf(call);
    if (!metadata?.interrupted || (providerExecuted && !dynamic)) return message;
    // The mark of a result corrects that of its call.
    const warns = mayHaveBegun({ ...call?.metadata, ...metadata }, askedIds?.has(toolCallId) ?? true);
    return warns ? { ...message, content: withEffectWarning(content) } : message;
  });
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
