// Finds the attachments and texts among the parts of a user message. Each library and provider has its own format of
// messages, and these functions read all of them.
/** @import { Json } from "../types.js" */

/** The fields that lead to the data, the URL or the id of an attachment, in the formats of all libraries. */
const contentFields =
  "source image_url image file input_audio inlineData inline_data fileData file_data value data base64 url file_url fileUri file_uri file_id reference".split(
    " ",
  );

/**
 * A node exports a text file to a prompt as a line such as `[document text/plain …]`, followed by the file's text. This
 * matches that line, unless the note for a rejected attachment follows it.
 */
const textFileHead = /^\[\w+ (text\/|application\/json).{0,999}\]\n(?!\[left out)/gm;

/**
 * Returns the parts of a user message, and none for other roles. Gemini calls the content `parts`.
 * @param {Json} message
 * @returns {any[]}
 */
export const partsOf = ({ role = "user", parts, content = parts }) => (role === "user" ? [content ?? []].flat() : []);

/**
 * @param {Json} message
 * @returns {Json[]}
 */
export const attachmentsOf = (message) => partsOf(message).filter(isAttachment);

/**
 * Returns the attachments of a user message, and the first line of each exported text file.
 * @param {Json} message
 */
export const filesOf = (message) =>
  partsOf(message).flatMap((part) => (isAttachment(part) ? [part] : (textOf(part).match(textFileHead) ?? [])));

/** @param {any} part */
function isAttachment(part) {
  // Each typed part is an attachment, except texts such as `input_text`, and tool parts such as `tool_result`.
  if (part?.type) return !/text$|^tool_/.test(part.type);
  return typeof part === "object" && contentOf(part); // the parts of Gemini have no type
}

/**
 * Returns the text of a part in the format of any library, or "".
 * @param {any} part
 * @returns {string}
 */
export const textOf = (part) =>
  [part, part?.text, part?.type === "text" && part.content].find((text) => typeof text === "string") ?? "";

/**
 * Returns the data, the URL or the id of an attachment.
 * @param {any} part
 * @returns {string | undefined}
 */
export function contentOf(part) {
  if (typeof part === "string" || part instanceof URL) return String(part);
  // A part with a `byteLength` is binary data. Without Node's Buffer, only its length identifies it.
  if (part?.byteLength >= 0)
    return /** @type {any} */ (globalThis).Buffer?.from(part).toString("base64") ?? String(part.byteLength);
  const field = contentFields.find((name) => part?.[name]);
  return field && contentOf(part[field]);
}
