// Replaces the attachments that a provider has rejected (see rejected-attachments.js) with a short text, the note. A
// host can change the conversation before it becomes a prompt, for example by resizing images or dropping messages. So
// the attachments of the prompt must first be traced back to those of the conversation.
import { partsOf, attachmentsOf, textOf } from "./attachment-parts.js";
import { sampleOf } from "./prompt-attachment-hashes.js";
/** @import { Json } from "../types.js" */

/** The note that a model gets instead of a rejected attachment. */
export const leftOutNote = { type: "text", text: "[left out: an attachment that could not be read]" };

/**
 * Returns a prompt with notes instead of the rejected attachments.
 * @param {any[]} prompt
 * @param {Json[]} messages the conversation
 * @param {Set<Json>} rejected
 */
export function withNotes(prompt, messages, rejected) {
  if (rejected.size === 0) return prompt;
  const originals = findOriginals(prompt, messages, rejected);
  const withNote = (/** @type {Json} */ part) => (rejected.has(originals.get(part) ?? {}) ? { ...leftOutNote } : part);
  return prompt.map((message) =>
    message.role === "user" && Array.isArray(message.content)
      ? { ...message, content: message.content.map(withNote) }
      : message,
  );
}

/**
 * Maps the attachments of a host's prompt to those of the conversation.
 * @param {any[]} prompt
 * @param {Json[]} messages the conversation
 * @param {Set<Json>} rejected
 */
function findOriginals(prompt, messages, rejected) {
  const attachments = messages.flatMap(attachmentsOf);
  // A sample is a fingerprint of an attachment's content. It is set to "" here when the attachment is matched.
  const unmatchedSamples = attachments.map(sampleOf);
  /** @type {Map<Json, Json | undefined>} */
  const originals = new Map();
  // First match by content, and equal files by their order.
  for (const part of prompt.flatMap(attachmentsOf).reverse()) {
    const index = unmatchedSamples.lastIndexOf(sampleOf(part));
    if (index >= 0) unmatchedSamples[index] = "";
    originals.set(part, attachments[index]);
  }
  // A host can have resized or uploaded a file. Then it is among the unmatched parts of the same message.
  const isUnmatched = (/** @type {Json} */ part) => unmatchedSamples[attachments.indexOf(part)];
  for (const message of messages) {
    const missing = attachmentsOf(message).filter(isUnmatched);
    const firstRejected = missing.find((part) => rejected.has(part));
    if (!firstRejected) continue;
    const converted = attachmentsOf(findInPrompt(message, messages, prompt)).filter((part) => !originals.get(part));
    // If the numbers differ, the parts cannot be paired, and all of them count as rejected.
    const canPair = converted.length === missing.length;
    converted.forEach((part, index) => originals.set(part, canPair ? missing[index] : firstRejected));
  }
  return originals;
}

/**
 * Finds a user message of the conversation in a host's prompt by its text, or else by its position. It returns `{}` if
 * it finds none. It never returns the prompt's last user message, so a guess cannot remove the newest attachments.
 * @param {Json} message
 * @param {Json[]} conversation
 * @param {Json[]} prompt
 */
function findInPrompt(message, conversation, prompt) {
  const isUser = (/** @type {Json} */ { role }) => role === "user";
  const wholeTextOf = (/** @type {Json} */ candidate) => partsOf(candidate).map(textOf).join("");
  const hasSameText = (/** @type {Json} */ candidate) => wholeTextOf(candidate) === wholeTextOf(message);
  const inConversation = conversation.filter(isUser);
  const inPrompt = prompt.filter(isUser);

  // Messages with equal texts are paired from the end, because a host can have dropped older ones.
  const withSameText = inConversation.filter(hasSameText);
  // The index is negative: -1 for the last message with this text, -2 for the one before it.
  let copy = inPrompt.filter(hasSameText).at(withSameText.indexOf(message) - withSameText.length);
  if (!copy && inPrompt.length === inConversation.length) copy = inPrompt[inConversation.indexOf(message)];
  return copy && copy !== inPrompt.at(-1) ? copy : {};
}
