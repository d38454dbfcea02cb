// Each part of a prompt can have options for the model's provider. They come from earlier replies, or from a frontend.
// This file removes those that would be dangerous, or that the provider would reject.

/**
 * Removes `role` from the provider options of a message's parts. `@ai-sdk/openai-compatible` copies these options into
 * the message, so a frontend could use them to write a system message.
 * @param {any} message
 */
export function withoutRoleOptions(message) {
  if (message.role === "system") return message;
  return { ...message, content: message.content.map(withoutRole) };
}

/** @param {any} part */
function withoutRole(part) {
  if (!part.providerOptions) return part;
  const providerOptions = structuredClone(part.providerOptions);
  for (const options of Object.values(providerOptions)) delete options?.role;
  return { ...part, providerOptions };
}

/**
 * Removes the item ids from a reply that has no reasoning, because OpenAI accepts them only with it. Use it if a
 * summary has removed the older reasoning, as summaries do in runs from before cluster level 14.
 * @param {{ role: string, content: any[] }} message
 */
export function withoutOrphanedItemIds(message) {
  if (message.role !== "assistant" || message.content.some(({ type }) => type === "reasoning")) return message;
  const content = message.content.map((part) =>
    part.providerOptions ? { ...part, providerOptions: withoutItemIds(part.providerOptions) } : part,
  );
  return { ...message, content };
}

/**
 * Removes the provider's item ids from the metadata of a part. Use it for a reply that has lost its reasoning, because
 * OpenAI accepts the id of an item only together with that.
 * @param {Record<string, any>} providerMetadata
 */
export function withoutItemIds(providerMetadata) {
  const copy = structuredClone(providerMetadata);
  for (const fields of Object.values(copy)) delete fields?.itemId;
  return copy;
}
