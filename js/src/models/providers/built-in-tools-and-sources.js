// Beside text, reasoning and calls of the program's tools, a model's reply can have "extras":
//
//   - the calls and results of built-in tools, which the provider defines, such as web search or code execution
//   - cited sources
//   - generated files, such as images and audio
//
// Each API reports these in its own fields, and has its own reader, such as gemini-tools-and-sources.js. This file
// defines the common form that the readers return. Content of an unknown type becomes a placeholder.
/** @import { Json } from "../../types.js" */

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
 * Returns the extras of a reply. It merges each result into its tool call, and lists each source only once.
 * @param {import("../../types.js").ModelRequest} request
 * @param {Json} body of the reply
 */
export function extrasOf(request, body) {
  const extras = /** @type {Extra[]} */ ([]);
  const sourceIds = new Set();
  for (const extra of request.format.extrasOf(body, request.body)) {
    const sourceId = extra.activity?.sourceId;
    if (sourceIds.has(sourceId)) continue;
    if (sourceId) sourceIds.add(sourceId);
    const isResult = !extra.activity && !extra.name;
    if (isResult) addResult(extras, extra);
    else extras.push(extra);
  }
  return extras;
}

/**
 * Merges a result into its tool call. Without an id, it belongs to the first call that has no result yet.
 * @param {Extra[]} extras
 * @param {Extra} resultExtra
 */
function addResult(extras, resultExtra) {
  const { id, result, failed } = resultExtra;
  const openCalls = extras.filter((extra) => extra.name && extra.result === undefined);
  const call = openCalls.find((open) => !id || open.id === id);
  if (call) Object.assign(call, { result, failed });
  else if (id) extras.push(resultExtra); // its call is in an earlier reply
}

/** @type {(url: string, defaultMediaType: string, type?: string) => Extra} */
export function fileExtra(url, defaultMediaType, type = "file") {
  const mediaTypeInUrl = /^data:([^;,]+)/.exec(url)?.[1]; // as in `data:image/png;base64,…`
  return { activity: { type, mediaType: mediaTypeInUrl ?? defaultMediaType, url } };
}

/** @type {(mediaType: string, data: string, type?: string) => Extra} */
export const base64FileExtra = (mediaType, data, type) =>
  fileExtra(`data:${mediaType};base64,${data}`, mediaType, type);

/** @type {(provider: string, type: unknown) => Extra} */
export const placeholderExtra = (provider, type) => ({
  activity: { type: "custom", kind: `${provider}.${type ?? "unknown"}` },
});

/**
 * Converts a citation of any provider into a source: a web page or a document. Providers give the same thing different
 * field names, so the first field with a text counts.
 * @param {Json} citation
 * @returns {Extra}
 */
export function sourceExtra(citation) {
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
