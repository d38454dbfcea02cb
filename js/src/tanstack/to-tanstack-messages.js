// Converts the events and messages of the log into the form that TanStack AI reads. TanStack calls an event a chunk.
// Both use AG-UI, so mostly the tool results differ:
//
//   - the log has a tool's error as text, and TanStack expects `{"error": text}`
//   - the log has a result with images or other parts as JSON text, and TanStack expects a list
//   - the log has parallel results in the order in which they ended, and TanStack in the order of their calls
import { conversationCacheOf } from "../cluster/conversation-cache.js";
import { hidesError, isRetry, isTaken } from "../events.js";
import { readRun, runPath } from "../cluster/api-paths.js";
import { filterUntrustedInstructions } from "../conversation/untrusted-instructions.js";
import { isWithdrawal } from "../events.js";
import { tryParseJson } from "../json.js";
import { checkOptions } from "../options/option-checks.js";
import { decode, typesKey } from "../value-codec.js";
/** @import { Client, Json } from "../types.js" */

/**
 * The field of a result's metadata that tells the node that the text is a list of parts. A summary then counts its
 * files as files.
 */
const partsKey = "runlog.parts";

/**
 * Yields the events of a run. tanstack.d.ts describes it.
 * @param {Client} log
 * @param {string} runId
 * @param {{ signal?: AbortSignal }} [options]
 * @returns {AsyncGenerator<any, void, void>}
 */
export async function* tailChunks(log, runId, options) {
  const { signal } = checkOptions("tailChunks", options);
  const cache = conversationCacheOf(log._nodes);
  const id = log._tenant.inCluster(runId);
  let threadId;
  for await (const { offset, event: stored } of cache.tail(id, { signal })) {
    const event = log._tenant.receivedEvent(stored);
    yield event.type === "TOOL_CALL_RESULT" ? resultOf(withCutOffAsFailure(event)) : event;
    if (!isWithdrawal(event) && !isTaken(event) && !isRetry(event)) continue;
    // A withdrawal or the start of a retry takes back earlier messages, and a "taken" event moves the messages of a
    // queued run into this one. TanStack's client can do neither, so it gets all messages again.
    // `at` ends the transcript right after this event, and `minOffset` makes sure that the node has that event.
    const path = runPath(id, `/transcript?scope=branch&at=${offset + 1}&minOffset=${offset + 1}`);
    threadId ??= (await readRun(log._nodes, id, { signal })).threadId;
    const { messages } = await cache.of(threadId).read(path, { signal }, "branch"); // "branch" names the cache's entry
    // These messages go to a reader and not to a model, so those with untrusted instructions stay.
    const shown = toChatMessages(messages.map(withCutOffAsFailure), { allowUntrustedInstructions: true });
    yield { type: "MESSAGES_SNAPSHOT", messages: shown };
  }
}

/**
 * Marks the result of a call that was cut off as failed. A frontend would otherwise show it as the tool's output.
 * @param {Json} message or an event
 */
export function withCutOffAsFailure(message) {
  const { toolCallId, metadata } = message;
  return toolCallId && metadata?.interrupted ? { ...message, metadata: { ...metadata, failed: true } } : message;
}

/**
 * Converts the messages of a transcript into messages for `chat`. It drops the `system` and `developer` messages that a
 * frontend has sent, unless `allowUntrustedInstructions` is set.
 * @param {Json[]} messages
 * @param {{ allowUntrustedInstructions?: boolean }} [options]
 */
export function toChatMessages(messages, options) {
  const { allowUntrustedInstructions } = checkOptions("toChatMessages", options);
  // A result with `interrupted` belongs to a tool call that was cut off, perhaps in the middle of its arguments.
  const cutOff = new Set(messages.filter(({ metadata }) => metadata?.interrupted).map(({ toolCallId }) => toolCallId));
  return inOrderOfCalls(filterUntrustedInstructions(messages, allowUntrustedInstructions)).map((message) => {
    if (message.role !== "tool") {
      const hasCutOffCall = message.toolCalls?.some((/** @type {any} */ { id }) => cutOff.has(id));
      return hasCutOffCall ? withJsonArguments(message) : message;
    }
    const result = withParts(resultOf(message));
    return result.metadata?.tanstack?.state === "output-error" ? { ...result, error: errorIn(result.content) } : result;
  });
}

/**
 * Sorts each series of tool results into the order of their calls, as `chat` does.
 * @param {Json[]} messages
 */
function inOrderOfCalls(messages) {
  const callIndexes = new Map(messages.flatMap(({ toolCalls }) => toolCalls ?? []).map(({ id }, i) => [id, i]));
  /** @type {Array<typeof messages>} */
  const groups = [];
  for (const message of messages) {
    const last = groups.at(-1);
    if (message.role === "tool" && last?.[0].role === "tool") last.push(message);
    else groups.push([message]);
  }
  return groups.flatMap((group) =>
    group.sort((a, b) => (callIndexes.get(a.toolCallId) ?? 0) - (callIndexes.get(b.toolCallId) ?? 0)),
  );
}

/**
 * Returns a message whose tool calls have valid JSON as arguments, which providers require. Arguments that were cut off
 * become `{"incomplete": text}`, as in the cluster's exports.
 * @param {Json} message
 */
export function withJsonArguments(message) {
  const asValidJson = (/** @type {string} */ text) => {
    if (tryParseJson(text) !== undefined) return text;
    return JSON.stringify(text ? { incomplete: text } : {});
  };
  const toolCalls = message.toolCalls?.map((/** @type {any} */ call) => ({
    ...call,
    function: { ...call.function, arguments: asValidJson(call.function.arguments) },
  }));
  return toolCalls ? { ...message, toolCalls } : message;
}

/**
 * Converts a tool's result, which is an event or a message, into TanStack's form. A step stores an error as its text,
 * but TanStack expects an object.
 * @param {Json} result
 */
function resultOf(result) {
  const { content, metadata } = result;
  // This flag is only for the node, so TanStack does not get it.
  if (metadata?.[partsKey]) {
    const rest = { ...metadata };
    delete rest[partsKey];
    return resultOf({ ...result, metadata: Object.keys(rest).length > 0 ? rest : undefined });
  }
  // The output had values that JSON lacks, such as bytes. The metadata then lists their types.
  if (metadata?.[typesKey]) return { ...result, content: asChatWrites(content, metadata[typesKey]) };
  // A success needs no change. Nor does a failure with a `tanstack.state`, which has TanStack's form already, unless
  // the fixed text has replaced it.
  if (!metadata?.failed || (metadata.tanstack?.state && !hidesError(result))) return result;
  return {
    ...result,
    content: JSON.stringify({ error: content }),
    metadata: { ...metadata, tanstack: { state: "output-error" } },
  };
}

/**
 * Parses the content of a tool message if that is a list of parts as JSON. A model would otherwise read images as text.
 * @param {Json} message
 */
function withParts(message) {
  const { content, metadata } = message;
  // `toolResultKind` says that the tool has returned a text. That stays a text even if it looks like a list of parts.
  if (typeof content !== "string" || !content.startsWith("[{") || metadata?.tanstack?.toolResultKind === "text")
    return message;
  const parts = tryParseJson(content);
  return parts?.every(isPart) ? { ...message, content: parts } : message;
}

/**
 * Returns the metadata with which a tool's result is written to the log. It has `partsKey` if the result is a list of
 * parts that has files.
 * @param {unknown} content the output, or the text that `chat` has made of it
 * @param {Json | undefined} metadata
 */
export function withPartsMark(content, metadata) {
  const parts = withParts({ content, metadata }).content;
  const hasFiles = Array.isArray(parts) && parts.every(isPart) && parts.some(({ source }) => source);
  return hasFiles ? { ...metadata, [partsKey]: true } : metadata;
}

/** @param {any} part */
function isPart(part) {
  const { type, content, source } = part ?? {};
  if (type === "text") return typeof content === "string";
  const hasSource =
    typeof source?.value === "string" &&
    (source.type === "data" ? typeof source.mimeType === "string" : ["url", "file"].includes(source.type));
  return hasSource && ["image", "audio", "video", "document"].includes(type);
}

/**
 * Decodes a result that was stored with its types, such as bytes, and returns the JSON that `chat` would have made of
 * it.
 * @param {string} content
 * @param {unknown} types
 */
function asChatWrites(content, types) {
  try {
    return JSON.stringify(decode(JSON.parse(content), types));
  } catch {
    return content; // JSON.stringify throws for a BigInt
  }
}

/**
 * Returns the text of an error from the content of a failed result in TanStack's form.
 * @param {string} content
 */
export function errorIn(content) {
  const error = tryParseJson(content)?.error;
  return typeof error === "string" ? error : content;
}
