// Turns the content of a message into plain text. The content can be a text, a list of parts, or the JSON of an
// activity.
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
 * A replacer for JSON.stringify that hides data URLs. The activity message of a generated file has all its bytes in
 * one.
 * @param {string} name
 * @param {unknown} value
 */
const withoutData = (name, value) =>
  name === "url" && typeof value === "string" && value.startsWith("data:")
    ? `[${bytes(Math.round((value.length * 3) / 4))} of data]`
    : value;
