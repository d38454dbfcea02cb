// A message of Anthropic's API is a list of content blocks, and the model's reasoning comes as signed thinking blocks.
// This file finds, identifies and removes these blocks.
import { objectsIn } from "./provider-json.js";
/** @import { Json } from "../../types.js" */

/** @param {Json} block */
export const isThinking = ({ type }) => type === "thinking" || type === "redacted_thinking";

/**
 * Returns what identifies a thinking block. A redacted block has its encrypted `data` instead of a signature.
 * @param {Json} block
 */
export const signatureOf = ({ signature, data }) => signature ?? data;

/**
 * Returns the blocks of all messages, each with its role.
 * @param {unknown} messages
 * @returns {Json[]}
 */
export const blocksOf = (messages) =>
  objectsIn(messages).flatMap(({ role, content }) =>
    (typeof content === "string" ? [{ type: "text", text: content }] : objectsIn(content)).map((block) => ({
      ...block,
      role,
    })),
  );

/** @param {Json[]} messages */
export const hasThinking = (messages) => blocksOf(messages).some(isThinking);

/** @param {Json[]} messages */
export const withoutThinking = (messages) => withoutBlocks(messages, isThinking);

/**
 * Drops blocks, and the messages that have no others.
 * @param {Json[]} messages
 * @param {(block: Json) => boolean} isUnwanted
 */
export const withoutBlocks = (messages, isUnwanted) =>
  messages.flatMap((message) => {
    if (!objectsIn(message?.content).some(isUnwanted)) return [message];
    const content = objectsIn(message.content).filter((block) => !isUnwanted(block));
    return content.length > 0 ? [{ ...message, content }] : [];
  });

/**
 * Returns one metadata field of each thinking message of a conversation, by signature.
 * @param {Json[]} conversation AG-UI messages
 * @param {string} field
 * @returns {Map<string, string | undefined>}
 */
export const metadataBySignature = (conversation, field) =>
  new Map(
    conversation.map(({ encryptedValue, metadata }) => [
      // The map's key is the signature. The AI SDK has the data of redacted thinking in its own metadata.
      encryptedValue ?? metadata?.["ai-sdk"]?.providerMetadata?.anthropic?.redactedData,
      metadata?.[field],
    ]),
  );
