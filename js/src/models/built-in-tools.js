// Finds the extras in the reply of each provider. Extras are all that a reply has beside text, reasoning and function
// calls: the tools that are built into the provider, cited sources, and files.
import { isObject } from "../json.js";
import { objectsIn } from "./wire.js";
/** @import { Json } from "../types.js" */

/**
 * @typedef {Object} Extra an activity, or else the call of a built-in tool, its result, or both
 * @property {Json} [activity] as a part of a UI message of the AI SDK
 * @property {unknown} [id] of the call, at the provider
 * @property {string} [name] of the tool
 * @property {unknown} [args]
 * @property {unknown} [result]
 * @property {boolean} [failed]
 */

/** The fields of an item of Responses that are no arguments. */
const outcomeFields = /^(status|outputs?|results?|error)$/;
const bookkeepingFields = /^(id|type|call_id|fingerprint)$/;

/**
 * Reports whether an item of Responses calls a built-in tool.
 * @param {Json} item
 */
export const isBuiltInItem = ({ type, call_id }) =>
  !/^(function|custom_tool)_call$|_output$/.test(type) && Boolean(call_id || /_call$|_approval_request$/.test(type));

/**
 * The same for a block of Anthropic.
 * @param {Json} block
 */
export const isBuiltInBlock = ({ type }) => /_tool_use$/.test(type);

/**
 * The same for a part of Gemini.
 * @param {Json} part
 */
export const isBuiltInPart = ({ executableCode, toolCall }) => isObject(executableCode ?? toolCall);

/** @type {Record<string, (body: Json, request: Json) => Extra[]>} */
const readers = {
  chat({ choices, search_results, citations }, request) {
    const { executed_tools, images, annotations, content, audio } = choices[0]?.message ?? {};
    // A stream repeats each with its output.
    const tools = new Map(objectsIn(executed_tools).map((tool) => [tool.index ?? tool, tool]));
    return [
      ...[...tools.values()].map(({ name, type, arguments: args, output }) => ({
        name: String(name ?? type),
        args,
        result: output ?? "",
      })),
      ...objectsIn([images, content].flat())
        .filter(({ type }) => type !== "text" && type !== "thinking")
        .map(({ type, image_url }) =>
          image_url ? file(image_url.url ?? image_url, "image/*") : unknown("openai", type),
        ),
      ...audioExtras(audio, request),
      ...objectsIn(annotations).map((one) => source(isObject(one[one.type]) ? one[one.type] : one)),
      ...objectsIn(search_results).map(source),
      ...[citations]
        .flat()
        .filter((url) => typeof url === "string")
        .map((url) => source({ url })),
    ];
  },

  responses: ({ output }) =>
    objectsIn(output).flatMap((item) => {
      if (isBuiltInItem(item)) return builtInItem(item);
      if (/_output$/.test(item.type))
        return { id: item.call_id, result: pickFields(item, (name) => !bookkeepingFields.test(name)) };
      if (item.type !== "message")
        return /^(reasoning|function_call|custom_tool_call)$/.test(item.type) ? [] : unknown("openai", item.type);
      return objectsIn(item.content).flatMap((part) =>
        "text" in part || "refusal" in part ? objectsIn(part.annotations).map(source) : unknown("openai", part.type),
      );
    }),

  anthropic: ({ content }) =>
    objectsIn(content).flatMap((block) => {
      if (isBuiltInBlock(block)) return { id: block.id, name: String(block.name), args: block.input };
      if (block.tool_use_id)
        return {
          id: block.tool_use_id,
          result: block.content ?? "",
          failed: Boolean(block.is_error || block.content?.error_code),
        };
      return /^(text|thinking|redacted_thinking|tool_use)$/.test(block.type)
        ? objectsIn(block.citations).map(source)
        : unknown("anthropic", block.type);
    }),

  gemini({ candidates }) {
    const { content, groundingMetadata, citationMetadata: cited, urlContextMetadata } = candidates?.[0] ?? {};
    const chunks = objectsIn(groundingMetadata?.groundingChunks).flatMap(Object.values);
    return [
      ...objectsIn(content?.parts).flatMap(extrasOfPart),
      ...objectsIn([chunks, cited?.citationSources, cited?.citations, urlContextMetadata?.urlMetadata].flat()).map(
        source,
      ),
    ];
  },
};

/**
 * Returns the extras of a reply. Each result joins its call, and each source stands once.
 * @param {import("../types.js").ModelRequest} request
 * @param {Json} body
 */
export function extrasOf({ format, body: requestBody }, body) {
  const extras = /** @type {Extra[]} */ ([]);
  const sources = new Set();
  for (const extra of readers[format.name](body, requestBody)) {
    const { activity, id, name, result, failed } = extra;
    const isOnlyResult = !activity && !name;
    const call = isOnlyResult && extras.find((one) => one.name && one.result === undefined && (!id || one.id === id));
    if (call) {
      Object.assign(call, { result, failed });
    } else if (activity?.sourceId) {
      if (!sources.has(activity.sourceId)) extras.push(extra);
      sources.add(activity.sourceId);
    } else if (activity || name || id) {
      extras.push(extra);
    }
  }
  return extras;
}

/**
 * Reads the audio of a reply of Chat Completions.
 * @param {Json | undefined} audio
 * @param {Json} request
 */
function audioExtras(audio, request) {
  if (!audio?.data) return [];
  // The joined pieces of a stream are no valid base64 if one has padding.
  if (/=[^=]/.test(audio.data)) return [unknown("openai", "audio")];
  return [inline(`audio/${request.audio?.format ?? "wav"}`, audio.data)];
}

/**
 * Reads an item of Responses that calls a built-in tool, or requests its approval.
 * @param {Json} item
 * @returns {Extra[]}
 */
function builtInItem(item) {
  const type = String(item.type);
  const isApprovalRequest = type.endsWith("_request");
  const given = isApprovalRequest ? {} : item;
  const args =
    given.arguments ?? pickFields(item, (name) => !bookkeepingFields.test(name) && !outcomeFields.test(name));
  const call = { id: item.call_id || item.id, name: String(given.name || type.replace(/_call$/, "")), args };
  if (isApprovalRequest || item.call_id || type === "tool_search_call") return [call]; // the result is another item
  const failed = item.status === "failed" || Boolean(item.error);
  if (type !== "image_generation_call" || !item.result)
    return [{ ...call, result: pickFields(item, (name) => outcomeFields.test(name)), failed }];
  return [{ ...call, result: { status: "completed" } }, inline(`image/${item.output_format ?? "png"}`, item.result)];
}

/**
 * @param {Json} part
 * @returns {Extra | []}
 */
function extrasOfPart(part) {
  const { executableCode: code, codeExecutionResult: ran, toolCall, toolResponse, inlineData, fileData } = part;
  const type = part.thought ? "reasoning-file" : "file";
  if (isBuiltInPart(part))
    return code
      ? { id: code.id, name: "code_execution", args: code }
      : { id: toolCall.id, name: String(toolCall.toolType).toLowerCase(), args: toolCall.args };
  if (ran) return { id: ran.id, result: ran, failed: ran.outcome !== "OUTCOME_OK" };
  if (toolResponse) return { id: toolResponse.id, result: toolResponse.response ?? {} };
  if (inlineData) return inline(inlineData.mimeType, inlineData.data, type);
  if (fileData) return file(fileData.fileUri, fileData.mimeType, type);
  const names = Object.keys(pickFields(part, (name) => !name.startsWith("thought")));
  return names.length === 0 || names.includes("text") || names.includes("functionCall")
    ? []
    : unknown("google", names[0]);
}

/**
 * Returns some fields of an object, without those that are null.
 * @param {Json} object
 * @param {(name: string) => boolean} isWanted
 */
const pickFields = (object, isWanted) =>
  Object.fromEntries(Object.entries(object).filter(([name, value]) => value !== null && isWanted(name)));

/** @type {(url: string, mediaType: string, type?: string) => Extra} */
const file = (url, mediaType, type = "file") => ({
  activity: { type, mediaType: /^data:([^;,]+)/.exec(url)?.[1] ?? mediaType, url },
});

/** @type {(mediaType: string, data: string, type?: string) => Extra} */
const inline = (mediaType, data, type) => file(`data:${mediaType};base64,${data}`, mediaType, type);

/** @type {(provider: string, type: unknown) => Extra} */
const unknown = (provider, type) => ({ activity: { type: "custom", kind: `${provider}.${type ?? "unknown"}` } });

/**
 * Reads a citation of any provider.
 * @param {Json} cited
 * @returns {Extra}
 */
function source(cited) {
  const first = (/** @type {string[]} */ ...names) =>
    names.map((name) => cited[name]).find((text) => typeof text === "string" && text !== "");
  const url = first("url", "uri", "retrievedUrl", "source");
  const title = first("title", "document_title", "filename", "name");
  if (/^https?:/.test(url)) return { activity: { type: "source-url", sourceId: url, url, title } };
  const sourceId =
    url ?? first("file_id") ?? title ?? first("fileSearchStore") ?? `document-${cited.document_index ?? 0}`;
  return {
    activity: {
      type: "source-document",
      sourceId,
      mediaType: cited.type === "page_location" ? "application/pdf" : "text/plain",
      title: title ?? sourceId,
      filename: first("filename"),
    },
  };
}
