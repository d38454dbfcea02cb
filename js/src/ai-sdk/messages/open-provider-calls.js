// A provider can leave a call of its own tool open. If Claude calls its web search together with a tool of the program,
// the search gets its result only in the next model call. If a user message comes first, the result never comes, and
// Anthropic rejects each prompt that has the call. This file finds such calls in the messages for a model.
//
// They are removed, and not closed with an error, because each tool of a provider has its own form of a result.
import { isCutOffResult } from "../../conversation/cut-off-calls.js";

/** For these kinds of code execution, Anthropic's package turns the result "interrupted" into that of another tool. */
const kindsWithoutInterruption = ["programmatic-tool-call", "text_editor_code_execution"];

/**
 * Reports whether the provider still owes a result, which a user message would prevent.
 * @param {any[]} messages
 */
export const awaitsProvider = (messages) => openCallParts(messages.slice(lastInputIndex(messages) + 1)).size > 0;

/**
 * Returns the messages without the provider's calls that a later user or system message has left open.
 * @param {any[]} messages
 */
export function withoutAbandonedCalls(messages) {
  const open = openCallParts(messages);
  if (open.size === 0) return messages;
  const end = lastInputIndex(messages);
  return messages.flatMap((message, index) => {
    if (index > end || !partsOf(message).some((part) => open.has(part))) return [message];
    const content = partsOf(message).filter((part) => !open.has(part));
    // Providers reject reasoning that nothing follows.
    return content.every(({ type }) => type === "reasoning") ? [] : [{ ...message, content }];
  });
}

/**
 * Returns the parts of the provider's calls that have neither a result nor a person's decision.
 * @param {any[]} messages
 */
function openCallParts(messages) {
  /**
   * The parts of each call, with the call first. Ids can repeat, so a later part belongs to the newest call with its
   * id.
   * @type {Map<string, any[]>}
   */
  const newest = new Map();
  /** @type {Set<any[]>} */
  const open = new Set();
  for (const part of messages.flatMap(partsOf)) {
    const { type, toolCallId, approvalId } = part;
    if (type === "tool-call") newest.set(toolCallId, []);
    const parts = newest.get(toolCallId) ?? [];
    parts.push(part);
    if (type === "tool-call" && part.providerExecuted) open.add(parts);
    if (type === "tool-result" && closes(part, parts[0])) open.delete(parts);
    if (type !== "tool-approval-response") continue;
    for (const asked of open) if (asked.some((request) => request.approvalId === approvalId)) open.delete(asked);
  }
  return new Set([...open].flat());
}

/**
 * Reports whether the provider accepts a result for a call.
 * @param {any} result
 * @param {any} call
 */
const closes = ({ output }, { input }) =>
  !(kindsWithoutInterruption.includes(input?.type) && isCutOffResult(output?.value));

/** @param {any[]} messages */
const lastInputIndex = (messages) => messages.findLastIndex(({ role }) => role === "user" || role === "system");

/**
 * @param {any} message
 * @returns {any[]}
 */
const partsOf = ({ content }) => (Array.isArray(content) ? content : []);
