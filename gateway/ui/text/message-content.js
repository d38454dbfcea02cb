// Turns the content of a message into plain text. The content can be a text or a list of parts. In a message with the
// role "activity", it is a JSON object.
import { bytes } from "./format.js";

/** @import { Message } from "../types.d.ts" */

/**
 * The content of a message as text.
 * @param {Message["content"]} content
 */
export function contentText(content) {
  if (content === undefined || content === null) return "";
  if (typeof content === "string") return content;
  if (!Array.isArray(content)) return JSON.stringify(content, withoutData);
  return content
    .map((part) => part.text ?? `[${[part.type ?? "part", part.mimeType, part.filename].filter(Boolean).join(" ")}]`)
    .join("\n");
}

/**
 * A replacer for JSON.stringify that shows the size of a data URL instead of the URL. The activity message of a
 * generated file has the whole file in such a URL. In base64, four characters are three bytes.
 * @param {string} name
 * @param {unknown} value
 */
const withoutData = (name, value) =>
  name === "url" && typeof value === "string" && value.startsWith("data:")
    ? `[${bytes(Math.round((value.length * 3) / 4))} of data]`
    : value;
