// AG-UI messages as messages for a model of the AI SDK.
import { forModel } from "../instructions.js";
import { checkOptions } from "../option-names.js";
import { decode, typesKey } from "../steps/values.js";
import { defined, toUIMessages } from "./ui-messages.js";

/**
 * toModelMessages returns a conversation in which each call has a result, or a decision that the SDK will act on.
 * @param {Parameters<typeof toUIMessages>[0]} history
 * @param {{ tools?: Record<string, any>, allowUntrustedInstructions?: boolean }} [options]
 * @returns {Promise<any[]>}
 */
export async function toModelMessages(history, options) {
  const { tools, allowUntrustedInstructions } = checkOptions("toModelMessages", options);
  const { messages: all, interrupts } = Array.isArray(history) ? { messages: history, interrupts: [] } : history;
  const messages = [];
  const types = new Map(all.map(({ toolCallId, metadata }) => [toolCallId, metadata?.[typesKey]]));
  for (const { role, parts } of toUIMessages({ messages: forModel(all, allowUntrustedInstructions), interrupts })) {
    if (role === "system") messages.push(defined({ role, content: parts.map((/** @type {any} */ { text }) => text ?? "").join(""), providerOptions: parts[0]?.providerMetadata }));
    if (role === "user") messages.push({ role, content: parts.flatMap(contentOf) });
    if (role !== "assistant") continue;
    for (const part of parts) {
      if (part.type === "step-start") messages.push({ role: "assistant", content: [] }, { role: "tool", content: [] });
      const [assistant, tool] = /** @type {Array<{ content: any[] }>} */ (messages.slice(-2));
      if (part.toolCallId === undefined) assistant.content.push(...contentOf(part));
      else await addCall(assistant.content, tool.content, { ...part, output: decode(part.output, types.get(part.toolCallId)) }, tools);
    }
  }
  return messages.filter(({ content }) => content.length > 0);
}

/**
 * contentOf returns what a model gets of a part that is not a call. It gets no sources.
 * @param {any} part
 * @returns {object[]}
 */
function contentOf({ type, text, url, mediaType, filename, kind, providerReference: reference, providerMetadata: providerOptions }) {
  if (type === "text" || type === "reasoning") return [defined({ type, text, providerOptions })];
  if (type === "file" || type === "reasoning-file") return [defined({ type, data: reference ? { type: "reference", reference } : new URL(url), mediaType, filename, providerOptions })];
  return type === "custom" ? [defined({ type, kind, providerOptions })] : [];
}

/**
 * addCall adds a call to the assistant's message, and its outcome to the tool message after it.
 * @param {any[]} assistant
 * @param {any[]} tool
 * @param {any} part
 * @param {Record<string, any> | undefined} tools
 */
async function addCall(assistant, tool, part, tools) {
  const { toolCallId, toolName = part.type.slice("tool-".length), state, approval, providerExecuted, callProviderMetadata } = part;
  const input = state === "output-error" && typeof part.input !== "object" ? {} : part.input;
  assistant.push(defined({ type: "tool-call", toolCallId, toolName, input, providerExecuted, providerOptions: callProviderMetadata }));
  if (state === "approval-responded" || (providerExecuted && approval?.approved !== undefined)) {
    const { id: approvalId, approved, reason, signature, inputSchemaInput } = approval;
    assistant.push(defined({ type: "tool-approval-request", approvalId, toolCallId, signature, inputSchemaInput }));
    tool.push(defined({ type: "tool-approval-response", approvalId, approved, reason, providerExecuted }));
  }
  if (providerExecuted ? state !== "output-available" && state !== "output-error" : state === "approval-responded") return;
  const output = await outputOf(part, tools?.[toolName]);
  (providerExecuted ? assistant : tool).push(defined({ type: "tool-result", toolCallId, toolName, output, providerOptions: part.resultProviderMetadata ?? callProviderMetadata }));
}

/**
 * @param {any} part
 * @param {any} tool
 */
function outputOf({ state, toolCallId, input, output, errorText, approval, providerExecuted }, tool) {
  if (state === "output-denied") return defined({ type: "execution-denied", reason: approval.reason });
  if (state === "output-error") return { type: providerExecuted ? "error-json" : "error-text", value: errorText };
  if (state !== "output-available") return { type: "error-text", value: "This call has no result. It may have had an effect." };
  return tool?.toModelOutput?.({ toolCallId, input, output }) ?? { type: typeof output === "string" ? "text" : "json", value: asJson(output) };
}

/** asJson converts an output as the SDK does. A BigInt would fail each later run of the thread, so it becomes a string. @param {unknown} output */
const asJson = (output) => JSON.parse(JSON.stringify(output ?? null, (_, value) => (typeof value === "bigint" ? String(value) : value)));
