// Anthropic signs thinking together with all messages before it, and rejects it after other messages. A library can have sent those
// in another form than the conversation has, for example the error of a tool. Every later run of the thread would then fail.
import { digest } from "../digest.js";
import { canonical, objectsIn, textIn } from "./format.js";

/** @typedef {import("./format.js").Json} Json */

/** The member of the metadata of a reasoning message that has the digest of the messages before it. */
export const signedAfterKey = "runlog.signedAfter";

/** @param {Json} block */
const isThinking = ({ type }) => type === "thinking" || type === "redacted_thinking";

/** blocksOf returns the blocks of all messages, each with its role. @param {unknown} messages @returns {Json[]} */
const blocksOf = (messages) => objectsIn(messages).flatMap(({ role, content }) =>
  (typeof content === "string" ? [{ type: "text", text: content }] : objectsIn(content)).map((block) => ({ ...block, role })));

/**
 * continued adds a block to a digest. It leaves out what does not reach the model, such as `cache_control`.
 * @param {string} before
 * @param {Json} block
 */
function continued(before, { role, type, text, source, id, name, input, tool_use_id, content, is_error, signature, data }) {
  const attachments = objectsIn(content).flatMap((part) => part.source ?? []);
  return digest(before + canonical([role, type, text, source, id, name, input, tool_use_id, textIn(content), attachments, Boolean(is_error), signature, data]));
}

/** The digests of the conversations that Anthropic keeps, by the id of their last answer. @type {WeakMap<object, Map<string, Promise<string>>>} */
const threads = new WeakMap();

/**
 * digestOf returns the digest of the messages of a request, with those of the thread that it continues.
 * @param {object} scope
 * @param {Json} request
 */
export async function digestOf(scope, { messages, thread }) {
  const previous = thread?.previous_message_id;
  let all = previous ? ((await threads.get(scope)?.get(previous)) ?? "unknown") : "";
  for (const block of blocksOf(messages)) all = await continued(all, block);
  return all;
}

/**
 * continueThread takes an answer that a later request may continue, without its messages. The SDK's tool runner does that.
 * @param {object} scope
 * @param {Json} request
 * @param {Json} answer
 */
export function continueThread(scope, request, { id, content }) {
  if (!request.thread) return;
  const all = digestOf(scope, { ...request, messages: [...request.messages, { role: "assistant", content }] });
  threads.set(scope, (threads.get(scope) ?? new Map()).set(id, all));
}

/** @param {Json[]} messages */
export const hasThinking = (messages) => blocksOf(messages).some(isThinking);

/** @param {Json[]} messages */
export const withoutThinking = (messages) => messages.map((message) => ({ ...message, content: objectsIn(message.content).filter((block) => !isThinking(block)) }));

/**
 * isAsSigned reports whether all thinking of an export follows the messages that it was signed with, as far as that is known.
 * @param {Json[]} exported
 * @param {Json[]} conversation the same as AG-UI messages
 */
export async function isAsSigned(exported, conversation) {
  const signed = new Map(conversation.map(({ encryptedValue, metadata }) =>
    [encryptedValue ?? metadata?.["ai-sdk"]?.providerMetadata?.anthropic?.redactedData, metadata?.[signedAfterKey]]));
  let all = "", beforeThinking = "";
  for (const block of blocksOf(exported)) {
    if (isThinking(block) && (signed.get(block.signature ?? block.data) ?? beforeThinking) !== beforeThinking) return false;
    all = await continued(all, block);
    if (!isThinking(block)) beforeThinking = all;
  }
  return true;
}
