// Reads the extras of a reply of Gemini: the calls and results of tools that the provider defines ("built-in"),
// generated files, and cited sources (see built-in-tools-and-sources.js). Such a reply is a list of parts, with the
// sources beside it.
import { isObject } from "../../json.js";
import { objectsIn, pickFields } from "./provider-json.js";
import { base64FileExtra, fileExtra, placeholderExtra, sourceExtra } from "./built-in-tools-and-sources.js";
/** @import { Json } from "../../types.js" */
/** @import { Extra } from "./built-in-tools-and-sources.js" */

/**
 * @param {Json} body
 * @returns {Extra[]}
 */
export function readExtras({ candidates }) {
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
 * Reports whether a part of Gemini calls a built-in tool.
 * @param {Json} part
 */
export const isBuiltInPart = ({ executableCode, toolCall }) => isObject(executableCode ?? toolCall);

/**
 * @param {Json} part
 * @returns {Extra[]}
 */
function readGeminiPart(part) {
  const extra = readBuiltInCall(part) ?? readBuiltInResult(part) ?? readFile(part) ?? readUnknownPart(part);
  return extra ? [extra] : [];
}

/** @type {(part: Json) => Extra | undefined} */
function readBuiltInCall(part) {
  if (!isBuiltInPart(part)) return undefined;
  const { executableCode, toolCall } = part;
  if (executableCode) return { id: executableCode.id, name: "code_execution", args: executableCode };
  return { id: toolCall.id, name: String(toolCall.toolType).toLowerCase(), args: toolCall.args };
}

/** @type {(part: Json) => Extra | undefined} */
function readBuiltInResult({ codeExecutionResult, toolResponse }) {
  if (codeExecutionResult) {
    const failed = codeExecutionResult.outcome !== "OUTCOME_OK";
    return { id: codeExecutionResult.id, result: codeExecutionResult, failed };
  }
  return toolResponse ? { id: toolResponse.id, result: toolResponse.response ?? {} } : undefined;
}

/** @type {(part: Json) => Extra | undefined} */
function readFile({ thought, inlineData, fileData }) {
  const type = thought ? "reasoning-file" : "file";
  if (inlineData) return base64FileExtra(inlineData.mimeType, inlineData.data, type);
  return fileData ? fileExtra(fileData.fileUri, fileData.mimeType, type) : undefined;
}

/** @type {(part: Json) => Extra | undefined} */
function readUnknownPart(part) {
  // A part has no `type`. The name of its field says what it is, and `thought…` fields only annotate it.
  const fields = Object.keys(pickFields(part, (name) => !name.startsWith("thought")));
  if (fields.length === 0 || fields.includes("text") || fields.includes("functionCall")) return undefined;
  return placeholderExtra("google", fields[0]);
}
