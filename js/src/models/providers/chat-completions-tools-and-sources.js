// Reads the extras of a reply of Chat Completions: the tools that the provider has run itself, generated files, and
// cited sources (see built-in-tools-and-sources.js). Each provider that extends this API has its own fields for them.
import { isObject } from "../../json.js";
import { objectsIn } from "./provider-json.js";
import { base64FileExtra, fileExtra, placeholderExtra, sourceExtra } from "./built-in-tools-and-sources.js";
/** @import { Json } from "../../types.js" */
/** @import { Extra } from "./built-in-tools-and-sources.js" */

/**
 * @param {Json} body
 * @param {Json} request
 * @returns {Extra[]}
 */
export function readExtras(body, request) {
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
  // A report without an index is its own key, so it replaces no other.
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
