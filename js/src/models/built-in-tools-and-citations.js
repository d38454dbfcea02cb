// Beside text, reasoning and calls of the program's tools, a model's reply can have "extras":
//
//   - the calls and results of built-in tools, which the provider defines, such as web search or code execution
//   - cited sources
//   - generated files, such as images and audio
//
// Each API reports these in its own fields. This file has one reader for each API, and all readers return the same
// form. Content of an unknown type becomes a placeholder. built-in-tool-events.js writes the extras to the log.
import { isObject } from "../json.js";
import { objectsIn } from "./wire.js";
/** @import { Json } from "../types.js" */

/**
 * An extra has one of three shapes:
 *
 *   - `{ activity }`: a source, a file or a placeholder, which becomes an activity message of AG-UI
 *   - `{ id, name, args }`: a built-in tool call. It also has `result` if the reply has that
 *   - `{ id, result }`: the result of a built-in tool call that is reported elsewhere
 * @typedef {Object} Extra
 * @property {Json} [activity] in the form of a part of the AI SDK's UI messages
 * @property {unknown} [id] the provider's id of the tool call
 * @property {string} [name] of the tool
 * @property {unknown} [args]
 * @property {unknown} [result]
 * @property {boolean} [failed]
 */

/**
 * The reader for each API, by the name of its format.
 * @type {Record<string, (body: Json, request: Json) => Extra[]>}
 */
const readers = {
  chat: readChatCompletion,
  responses: ({ output }) => objectsIn(output).flatMap(readResponsesItem),
  anthropic: ({ content }) => objectsIn(content).flatMap(readAnthropicBlock),
  gemini: readGeminiResponse,
};

/**
 * Returns the extras of a reply. It merges each result into its tool call, and deduplicates the sources.
 * @param {import("../types.js").ModelRequest} request
 * @param {Json} body of the reply
 */
export function extrasOf({ format, body: requestBody }, body) {
  const extras = /** @type {Extra[]} */ ([]);
  const sourceIds = new Set();
  for (const extra of readers[format.name](body, requestBody)) {
    const { activity, id, name, result, failed } = extra;
    if (activity?.sourceId) {
      // This is a source. A reply can cite it several times.
      if (!sourceIds.has(activity.sourceId)) extras.push(extra);
      sourceIds.add(activity.sourceId);
    } else if (activity || name) {
      extras.push(extra);
    } else {
      // This is a result. Without an id, it belongs to the first call that has no result yet.
      const openCalls = extras.filter((other) => other.name && other.result === undefined);
      const call = openCalls.find((open) => !id || open.id === id);
      if (call) Object.assign(call, { result, failed });
      else if (id) extras.push(extra); // its call is in an earlier reply
    }
  }
  return extras;
}

// Chat Completions, of OpenAI and of the providers that extend it

/**
 * @param {Json} body
 * @param {Json} request
 * @returns {Extra[]}
 */
function readChatCompletion(body, request) {
  const message = body.choices[0]?.message ?? {};
  const toolCalls = readExecutedTools(message.executed_tools); // Groq
  // OpenRouter sends `images`. Other providers send `content` as a list of parts.
  const files = objectsIn([message.images, message.content].flat()).flatMap(readChatPart);
  const audio = readAudio(message.audio, request); // OpenAI
  const annotations = objectsIn(message.annotations).map(readAnnotation); // OpenAI
  // Perplexity sends `search_results` as objects, and `citations` as URLs.
  const searchResults = objectsIn(body.search_results).map(sourceExtra);
  const citedUrls = [body.citations].flat().filter((url) => typeof url === "string");
  const citations = citedUrls.map((url) => sourceExtra({ url }));
  return [toolCalls, files, audio, annotations, searchResults, citations].flat();
}

/**
 * Reads the tools that the provider has run. A stream reports each tool twice under one `index`, the second time with
 * its output. So only the last report counts.
 * @param {unknown} reports
 * @returns {Extra[]}
 */
function readExecutedTools(reports) {
  const lastReports = new Map();
  for (const report of objectsIn(reports)) lastReports.set(report.index ?? report, report);
  return [...lastReports.values()].map(({ name, type, arguments: args, output }) => ({
    name: String(name ?? type),
    args,
    result: output ?? "",
  }));
}

/**
 * @param {Json} part of a message's content
 * @returns {Extra[]}
 */
function readChatPart({ type, image_url }) {
  if (type === "text" || type === "thinking") return [];
  if (image_url) return [fileExtra(image_url.url ?? image_url, "image/*")];
  return [placeholderExtra("openai", type)];
}

/**
 * @param {Json | undefined} audio
 * @param {Json} request
 */
function readAudio(audio, request) {
  if (!audio?.data) return [];
  // A stream sends pieces of base64, which were concatenated. Padding in the middle makes the whole invalid.
  const hasInnerPadding = /=[^=]/.test(audio.data);
  if (hasInnerPadding) return [placeholderExtra("openai", "audio")];
  return [base64FileExtra(`audio/${request.audio?.format ?? "wav"}`, audio.data)];
}

/**
 * Reads a citation, which is flat or nested under its type: `{ type: "url_citation", url_citation: { url } }`.
 * @param {Json} annotation
 */
function readAnnotation(annotation) {
  const nested = annotation[annotation.type];
  return sourceExtra(isObject(nested) ? nested : annotation);
}

// OpenAI's Responses API, whose reply is a list of items

/** The fields of an item with the outcome of a tool call. */
const outcomeFields = new Set(["status", "output", "outputs", "result", "results", "error"]);
/** The fields that identify an item. All fields in neither set are the arguments of the tool. */
const identityFields = new Set(["id", "type", "call_id", "fingerprint"]);

/** @param {unknown} type of an item */
const isProgramToolCall = (type) => type === "function_call" || type === "custom_tool_call";

/** @param {unknown} type of an item, such as `shell_call_output` */
const isToolOutput = (type) => String(type).endsWith("_output");

/**
 * Reports whether an item of the Responses API calls a built-in tool, such as `web_search_call`, or requests the
 * approval of one, such as `mcp_approval_request`.
 * @param {Json} item
 */
export function isBuiltInItem({ type, call_id }) {
  if (isProgramToolCall(type) || isToolOutput(type)) return false;
  return Boolean(call_id) || String(type).endsWith("_call") || String(type).endsWith("_approval_request");
}

/**
 * @param {Json} item
 * @returns {Extra[]}
 */
function readResponsesItem(item) {
  const { type } = item;
  if (isBuiltInItem(item)) return readBuiltInItem(item);
  if (isToolOutput(type)) return [{ id: item.call_id, result: pickFields(item, (name) => !identityFields.has(name)) }];
  if (type === "message") return objectsIn(item.content).flatMap(readResponsesPart);
  if (type === "reasoning" || isProgramToolCall(type)) return [];
  return [placeholderExtra("openai", type)];
}

/**
 * @param {Json} part of a message's content
 * @returns {Extra[]}
 */
function readResponsesPart(part) {
  if ("text" in part || "refusal" in part) return objectsIn(part.annotations).map(sourceExtra);
  return [placeholderExtra("openai", part.type)];
}

/**
 * Reads an item for which `isBuiltInItem` is true.
 * @param {Json} item
 * @returns {Extra[]}
 */
function readBuiltInItem(item) {
  const type = String(item.type);
  const id = item.call_id || item.id;
  const argumentFields = pickFields(item, (name) => !identityFields.has(name) && !outcomeFields.has(name));
  // An approval request is named after its type, so that it does not look like a call of the tool that it is about.
  if (type.endsWith("_request")) return [{ id, name: type, args: argumentFields }];

  const call = { id, name: String(item.name || type.replace(/_call$/, "")), args: item.arguments ?? argumentFields };
  const resultIsAnotherItem = item.call_id || type === "tool_search_call";
  if (resultIsAnotherItem) return [call];
  if (type === "image_generation_call" && item.result) {
    // The result is the image as base64. It becomes a file, so the tool call gets only a status as its result.
    const image = base64FileExtra(`image/${item.output_format ?? "png"}`, item.result);
    return [{ ...call, result: { status: "completed" } }, image];
  }
  const failed = item.status === "failed" || Boolean(item.error);
  return [{ ...call, result: pickFields(item, (name) => outcomeFields.has(name)), failed }];
}

// Anthropic, whose reply is a list of content blocks

/** The types of the blocks that are not extras themselves. A text can still have citations. */
const ordinaryBlockTypes = new Set(["text", "thinking", "redacted_thinking", "tool_use"]);

/**
 * Reports whether a content block of Anthropic calls a built-in tool, such as `server_tool_use` or `mcp_tool_use`.
 * @param {Json} block
 */
export const isBuiltInBlock = ({ type }) => String(type).endsWith("_tool_use");

/**
 * @param {Json} block
 * @returns {Extra[]}
 */
function readAnthropicBlock(block) {
  if (isBuiltInBlock(block)) return [{ id: block.id, name: String(block.name), args: block.input }];
  // A block that names a tool call is the result of a built-in tool.
  if (block.tool_use_id) {
    const failed = Boolean(block.is_error || block.content?.error_code);
    return [{ id: block.tool_use_id, result: block.content ?? "", failed }];
  }
  if (ordinaryBlockTypes.has(block.type)) return objectsIn(block.citations).map(sourceExtra);
  return [placeholderExtra("anthropic", block.type)];
}

// Gemini, whose reply is a list of parts, with the sources beside it

/**
 * Reports whether a part of Gemini calls a built-in tool.
 * @param {Json} part
 */
export const isBuiltInPart = ({ executableCode, toolCall }) => isObject(executableCode ?? toolCall);

/**
 * @param {Json} body
 * @returns {Extra[]}
 */
function readGeminiResponse({ candidates }) {
  const { content, groundingMetadata, citationMetadata, urlContextMetadata } = candidates?.[0] ?? {};
  const citationLists = [
    objectsIn(groundingMetadata?.groundingChunks).flatMap(Object.values), // each is like `{ web: { uri, title } }`
    citationMetadata?.citationSources, // the Gemini API
    citationMetadata?.citations, // Vertex AI
    urlContextMetadata?.urlMetadata,
  ];
  const sources = objectsIn(citationLists.flat()).map(sourceExtra);
  return [...objectsIn(content?.parts).flatMap(readGeminiPart), ...sources];
}

/**
 * @param {Json} part
 * @returns {Extra[]}
 */
function readGeminiPart(part) {
  const { executableCode, codeExecutionResult, toolCall, toolResponse, inlineData, fileData } = part;
  if (isBuiltInPart(part)) {
    if (executableCode) return [{ id: executableCode.id, name: "code_execution", args: executableCode }];
    return [{ id: toolCall.id, name: String(toolCall.toolType).toLowerCase(), args: toolCall.args }];
  }
  if (codeExecutionResult) {
    const failed = codeExecutionResult.outcome !== "OUTCOME_OK";
    return [{ id: codeExecutionResult.id, result: codeExecutionResult, failed }];
  }
  if (toolResponse) return [{ id: toolResponse.id, result: toolResponse.response ?? {} }];

  const fileType = part.thought ? "reasoning-file" : "file";
  if (inlineData) return [base64FileExtra(inlineData.mimeType, inlineData.data, fileType)];
  if (fileData) return [fileExtra(fileData.fileUri, fileData.mimeType, fileType)];

  // A part has no `type`. The name of its field says what it is, and `thought…` fields only annotate it.
  const fields = Object.keys(pickFields(part, (name) => !name.startsWith("thought")));
  if (fields.length === 0 || fields.includes("text") || fields.includes("functionCall")) return [];
  return [placeholderExtra("google", fields[0])];
}

// Helpers for all APIs

/**
 * Returns some fields of an object, without those that are null.
 * @param {Json} object
 * @param {(name: string) => boolean} isWanted
 */
const pickFields = (object, isWanted) =>
  Object.fromEntries(Object.entries(object).filter(([name, value]) => value !== null && isWanted(name)));

/** @type {(url: string, defaultMediaType: string, type?: string) => Extra} */
function fileExtra(url, defaultMediaType, type = "file") {
  const mediaTypeInUrl = /^data:([^;,]+)/.exec(url)?.[1]; // as in `data:image/png;base64,…`
  return { activity: { type, mediaType: mediaTypeInUrl ?? defaultMediaType, url } };
}

/** @type {(mediaType: string, data: string, type?: string) => Extra} */
const base64FileExtra = (mediaType, data, type) => fileExtra(`data:${mediaType};base64,${data}`, mediaType, type);

/** @type {(provider: string, type: unknown) => Extra} */
const placeholderExtra = (provider, type) => ({
  activity: { type: "custom", kind: `${provider}.${type ?? "unknown"}` },
});

/**
 * Converts a citation of any provider into a source: a web page or a document. Providers give the same thing different
 * field names, so the first field with a text counts.
 * @param {Json} citation
 * @returns {Extra}
 */
function sourceExtra(citation) {
  const firstText = (/** @type {string[]} */ ...names) =>
    names.map((name) => citation[name]).find((text) => typeof text === "string" && text !== "");
  const url = firstText("url", "uri", "retrievedUrl", "source");
  const title = firstText("title", "document_title", "filename", "name");
  if (/^https?:/.test(url)) return { activity: { type: "source-url", sourceId: url, url, title } };

  // A document has no common id, so the most specific description serves as one.
  const description = url ?? firstText("file_id") ?? title ?? firstText("fileSearchStore");
  const sourceId = description ?? `document-${citation.document_index ?? 0}`;
  const isPdf = citation.type === "page_location"; // Anthropic cites only PDFs by page
  return {
    activity: {
      type: "source-document",
      sourceId,
      mediaType: isPdf ? "application/pdf" : "text/plain",
      title: title ?? sourceId,
      filename: firstText("filename"),
    },
  };
}
