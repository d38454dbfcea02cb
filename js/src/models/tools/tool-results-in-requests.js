// A request to a model repeats the earlier tool calls and their results. This file finds the tool call of each result
// in such a request, and converts the content of a result from the provider's form into that of AG-UI.
import { canonicalJson, isObject, tryParseJson } from "../../json.js";
import { digest } from "../../platform/digest.js";
/** @import { Json } from "../../types.js" */
/** @import { Input, Result, SentCall } from "../api-format.js" */

/**
 * @typedef {Object} SentResult a result, with what its request says about the call
 * @property {Result} result
 * @property {string} [id]
 * @property {SentCall} [call] it is missing if the provider keeps the conversation
 * @property {boolean} isNewest whether no reply follows it
 */

/**
 * Returns a string that is equal for two tool calls with the same name and arguments.
 * @param {{ name: unknown, args: unknown }} call
 */
export const nameAndArgsOf = ({ name, args }) =>
  canonicalJson([name, (typeof args === "string" ? (tryParseJson(args) ?? args) : args) || {}]);

/**
 * Returns the tool results of a request, each with its call. Without ids, results match calls by name and order.
 * @param {Input[]} inputs
 * @returns {SentResult[]}
 */
export function resultsIn(inputs) {
  // An input with `calls` is a reply of the model, and one with `content` is a tool result. Others are user messages.
  const lastReply = inputs.findLastIndex((input) => "calls" in input);
  /**
   * The calls of the latest reply that have no result yet.
   * @type {SentCall[]}
   */
  let open = [];
  return inputs.flatMap((input, at) => {
    const continuesReply = at > 0 && "calls" in inputs[at - 1]; // Responses has an item for each call
    if ("calls" in input) open = continuesReply ? [...open, ...input.calls] : input.calls;
    if (!("content" in input)) return [];
    const call = open.find(({ id, name }) => (id && input.id ? id === input.id : name === input.name));
    open = open.filter((other) => other !== call);
    const id = input.id || call?.id; // Google's SDK can leave it out of a result
    return [
      { result: input, id: typeof id === "string" && id !== "" ? id : undefined, call, isNewest: at > lastReply },
    ];
  });
}

/**
 * Returns a digest of the number of tool results in a request, and of the last one. It changes with each turn of an
 * agent loop, and is undefined for a request without results.
 * @param {SentResult[]} results
 */
export const resultsDigestOf = async (results) =>
  results.length > 0 ? (await digest(canonicalJson([results.length, results.at(-1)?.result]))).slice(0, 8) : undefined;

/**
 * Returns the content of a result for AG-UI: a string, or a list of parts if the result has a file. Several texts are
 * joined with line breaks.
 * @param {Result} result
 */
export function contentOf({ content }) {
  const parts = [content ?? []].flat().map((part) => fileIn(part) ?? { type: "text", text: textOf(part) });
  return parts.every(({ type }) => type === "text") ? parts.map(({ text }) => text).join("\n") : parts;
}

/**
 * Returns the text of a part, or its JSON if it has no text.
 * @param {any} part
 */
function textOf(part) {
  const text = isObject(part) ? part.text : part;
  return typeof text === "string" ? text : JSON.stringify(part);
}

/**
 * Converts a file in the form of any provider into a part of AG-UI. It returns undefined for other parts.
 * @param {any} part
 * @returns {Json | undefined}
 */
function fileIn(part) {
  if (!isObject(part)) return undefined;
  if (["image_url", "input_image", "input_audio", "file", "input_file"].includes(part.type)) return openAiFileIn(part);
  const isOfAnthropic = (part.type === "image" || part.type === "document") && part.source?.type !== "text";
  return isOfAnthropic ? anthropicFileIn(part) : geminiFileIn(part);
}

/** @param {Json} part of Chat Completions or of the Responses API */
function openAiFileIn(part) {
  const { type, image_url, input_audio } = part;
  if (type === "image_url") return fileOf("image", { url: image_url?.url });
  if (type === "input_image") return fileOf("image", { url: image_url, id: part.file_id });
  if (type === "input_audio")
    return fileOf("audio", { mimeType: `audio/${input_audio?.format}`, data: input_audio?.data });
  const file = part.file ?? part;
  return fileOf("document", { url: file.file_data ?? file.file_url, id: file.file_id });
}

/** @param {Json} part */
function anthropicFileIn({ type, source }) {
  const { media_type: mimeType, data, url, file_id: id } = source ?? {};
  return fileOf(type, { mimeType, data, url, id, provider: "anthropic" });
}

/** @param {Json} part */
function geminiFileIn(part) {
  const media = part.inlineData ?? part.inline_data ?? part.fileData ?? part.file_data;
  const mimeType = media?.mimeType ?? media?.mime_type;
  const kind = /^(image|audio|video)\//.exec(mimeType)?.[1] ?? "document";
  return fileOf(kind, { mimeType, data: media?.data, url: media?.fileUri ?? media?.file_uri });
}

/**
 * Builds a part of AG-UI from what is given: a data URL, base64 data, a URL, or the id of a file at the provider.
 * @param {string} type
 * @param {{ mimeType?: unknown, data?: unknown, url?: unknown, id?: unknown, provider?: string }} file
 * @returns {Json | undefined}
 */
function fileOf(type, { mimeType, data, url, id, provider = "openai" }) {
  const dataUrl = typeof url === "string" && /^data:([^;,]+)[^,]*;base64,/.exec(url);
  if (dataUrl) {
    const [header, mimeTypeInUrl] = dataUrl;
    return fileOf(type, { mimeType: mimeTypeInUrl, data: url.slice(header.length) });
  }
  if (typeof data === "string" && typeof mimeType === "string")
    return { type, source: { type: "data", value: data, mimeType } };
  if (typeof url === "string") return { type, source: { type: "url", value: url, mimeType: mimeType ?? undefined } };
  return typeof id === "string" ? { type, source: { type: "file", value: id, provider } } : undefined;
}
