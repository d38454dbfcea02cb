// Converts UI messages of the AI SDK into AG-UI messages, for the input of a run. to-ui-messages.js does the reverse.
import { resultEvent } from "../../events.js";
import { asSdkMetadata } from "./event-metadata.js";
import { chosenReplyIds } from "../replies/reply-identity.js";
import { noResultText, outputMetadata } from "./tool-result-metadata.js";

/**
 * Returns the messages from which `toUIMessages` builds this one again.
 * @param {any} message
 * @returns {any[]}
 */
export const fromUIMessage = (message) =>
  message.role === "assistant" ? fromReply(message) : [fromUserMessage(message)];

/** @param {readonly any[]} messages */
export const fromUIMessages = (messages) =>
  messages.flatMap((message, index) => {
    const isValid =
      Array.isArray(message?.parts) &&
      typeof message.id === "string" &&
      !message.parts.some((/** @type {any} */ part) => part.toolInvocation); // the form of the AI SDK 4
    if (!isValid) {
      throw new TypeError(
        `runlog: message ${index} of fromUIMessages needs an id, and parts in the form of the AI SDK 5 or later`,
      );
    }
    return fromUIMessage(message);
  });

/** @param {any} message of a user, or a system message */
export function fromUserMessage(message) {
  const { id, role, parts, metadata } = message;
  const answerId = chosenReplyIds.get(message);
  const content = parts.flatMap((/** @type {any} */ part) => {
    const { providerMetadata, providerReference, filename } = part;
    const sdkMetadata =
      (providerMetadata ?? providerReference) && asSdkMetadata({ providerMetadata, providerReference });
    if (part.type === "text") return [{ type: "text", text: part.text, metadata: sdkMetadata }];
    if (part.type !== "file") return [];
    // A data URL becomes plain base64, and any other URL stays as it is.
    const [prefix] = /^data:[^,]*;base64,/.exec(part.url) ?? [""];
    const source = { type: prefix ? "data" : "url", value: part.url.slice(prefix.length), mimeType: part.mediaType };
    return [
      {
        type: /^(image|audio|video)\//.exec(part.mediaType)?.[1] ?? "document",
        source,
        metadata: filename ? { filename, ...sdkMetadata } : sdkMetadata,
      },
    ];
  });

  // A single text becomes a plain string, and so does any system message. The text's provider metadata then moves into
  // the metadata of the message.
  const isText = role !== "user" || (content.length === 1 && content[0].type === "text");
  const providerMetadata = isText
    ? parts.find((/** @type {any} */ part) => part.type === "text" && part.providerMetadata)?.providerMetadata
    : undefined;
  const needsSdkFields = (answerId ?? metadata ?? providerMetadata) !== undefined;
  return {
    id,
    role,
    content: isText ? content.map((/** @type {any} */ { text }) => text).join("") : content,
    metadata: needsSdkFields ? asSdkMetadata({ metadata, providerMetadata, answerId }) : undefined,
  };
}

/**
 * Returns one AG-UI message for each part of a reply, and one more for each tool result.
 * @param {{ id: string, parts: any[], metadata?: unknown }} reply
 */
function fromReply({ id: replyId, parts, metadata }) {
  let steps = 0;
  return parts.flatMap((part, index) => {
    const { type, text, providerMetadata, citations, toolCallId } = part;
    if (type === "step-start") steps++;
    if (type === "step-start" || part.state === "input-streaming") return [];
    const id = `${replyId}-${index}`;
    // Each "step-start" begins a model call of the reply.
    const position = { step: `${replyId}-${steps}`, index };
    const message = {
      id,
      role: "assistant",
      metadata: asSdkMetadata({ ...position, answer: replyId, metadata, providerMetadata, citations }),
    };
    if (type === "text") return [{ ...message, content: text }];
    if (type === "reasoning") return [{ ...message, role: "reasoning", content: text }];
    if (toolCallId === undefined) return [{ ...message, role: "activity", activityType: type, content: part }];
    return [{ ...message, toolCalls: [callOf(part, position)] }, ...resultOf(part)];
  });
}

/**
 * @param {any} part
 * @param {import("./event-metadata.js").SdkFields} position
 */
function callOf(
  {
    type,
    toolCallId: id,
    toolName: name = type.slice("tool-".length),
    input,
    callProviderMetadata,
    providerExecuted,
    title,
    toolMetadata,
  },
  position,
) {
  const sdkFields = {
    ...position,
    providerMetadata: callProviderMetadata,
    providerExecuted,
    dynamic: type === "dynamic-tool" || undefined,
    title,
    toolMetadata,
  };
  return {
    id,
    type: "function",
    function: { name, arguments: JSON.stringify(input ?? {}) },
    metadata: asSdkMetadata(sdkFields),
  };
}

/**
 * Returns the tool message for the part of a call, if it has an outcome. A call that nobody has approved is denied.
 * @param {any} part
 * @returns {any[]}
 */
export function resultOf({ toolCallId, state, output, errorText, approval, resultProviderMetadata: providerMetadata }) {
  const message = (/** @type {unknown} */ value, /** @type {Record<string, unknown> | undefined} */ outcome) => {
    const outcomeMetadata = providerMetadata ? { ...outcome, ...asSdkMetadata({ providerMetadata }) } : outcome;
    const { messageId: id, content, metadata } = resultEvent(toolCallId, value, outcomeMetadata);
    return [{ id, role: "tool", toolCallId, content, metadata }];
  };
  if (state === "output-available") return message(output, outputMetadata(output));
  if (state === "output-error") return errorText === noResultText ? [] : message(errorText, { failed: true });
  const isDenied = state === "output-denied" || (approval && approval.approved !== true);
  return isDenied ? message({ status: "denied", reason: approval?.reason }, { denied: true }) : [];
}
