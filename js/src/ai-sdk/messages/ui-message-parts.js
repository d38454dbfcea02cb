// A UI message of the AI SDK is a list of parts. This file converts the content of one AG-UI message into such parts.
import { sdkFieldsOf } from "./event-metadata.js";
/** @import { CallOutcomes } from "./tool-call-parts.js" */

/**
 * Returns the parts of a user or system message.
 * @param {any} content
 * @param {unknown} providerMetadata of a text
 */
export function userParts(content, providerMetadata) {
  if (!Array.isArray(content)) return [defined({ type: "text", text: content ?? "", providerMetadata })];
  return content.flatMap(userPart);
}

/**
 * Converts a text or an attachment. Other content gives no part.
 * @param {any} item
 * @returns {object[]}
 */
function userPart({ type, text, source, metadata }) {
  const { providerMetadata, providerReference } = sdkFieldsOf({ metadata });
  if (type === "text") return [defined({ type, text, providerMetadata })];
  if (source?.type !== "url" && source?.type !== "data") return [];
  const mediaType = source.mimeType ?? (type === "document" ? "application/octet-stream" : `${type}/*`);
  return [
    defined({
      type: "file",
      mediaType,
      filename: metadata?.filename,
      providerMetadata,
      providerReference,
      url: source.type === "url" ? source.value : `data:${mediaType};base64,${source.value}`,
    }),
  ];
}

/**
 * Yields the parts that one AG-UI message adds to a reply, each with the message or tool call that has its SDK fields.
 * @param {any} message
 * @param {CallOutcomes} calls
 */
export function* replyParts(message, calls) {
  const { id, role, content, toolCalls } = message;
  const { providerMetadata, citations } = sdkFieldsOf(message);
  if (role === "reasoning")
    yield { origin: message, part: { type: "reasoning", id, text: content, providerMetadata, state: "done" } };
  if (role === "activity" && isPart(message)) yield { origin: message, part: content };
  if (role !== "assistant") return;
  if (content || providerMetadata)
    yield { origin: message, part: { type: "text", text: content ?? "", providerMetadata, citations, state: "done" } };
  for (const call of toolCalls ?? []) yield { origin: call, part: calls.partOf(call) };
}

/**
 * Reports whether the content of an activity (an AG-UI message with structured data) is a part of a UI message. This
 * adapter gives such an activity the SDK field `step`. The durable fetch, which records the requests of any model
 * library, stores sources and files without SDK fields. Those are recognized by their type.
 * @param {any} activity
 */
export const isPart = (activity) =>
  sdkFieldsOf(activity).step !== undefined ||
  (activity.content?.type === activity.activityType &&
    /^(file|source-url|source-document)$/.test(activity.activityType));

/**
 * Returns an object without its undefined properties.
 * @template {object} T
 * @param {T} object
 * @returns {T}
 */
export const defined = (object) =>
  /** @type {T} */ (Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined)));

/**
 * Returns the index at which the parts of a reply's last model call begin.
 * @param {any[]} parts
 */
export const startOfLastStep = (parts) => parts.findLastIndex(({ type }) => type === "step-start") + 1;

/**
 * Returns the parts of a reply's last model call.
 * @param {any[]} parts
 */
export const lastStepOf = (parts) => parts.slice(startOfLastStep(parts));
