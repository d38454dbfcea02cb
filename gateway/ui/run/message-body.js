// Draws the content of one message: a picture, Markdown, the output of a tool, or plain text.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { isSummary } from "../thread-branch.js";
import { markdown, output, plain } from "../text/safe-html.js";
import { contentText } from "../text/message-content.js";

/** @import { Drawn, Message } from "../types.d.ts" */

/** @param {Message} m */
export const messageBody = (m) => picture(m) ?? formattedText(m);

/**
 * A picture that a model has made. Only a data URL is shown, so an agent cannot make the browser send a request.
 * @param {Message} m
 */
function picture({ activityType, content }) {
  const url = activityType === "file" && Object(content).url;
  return typeof url === "string" && /^data:image\/(png|jpeg|gif|webp|avif);base64,/.test(url)
    ? html`<img class="picture" src=${url} alt="A picture that the model has made">`
    : undefined;
}

/**
 * A cache of formatted message texts, by role and id. A text is formatted again only if it has changed. The cache is
 * emptied when it has grown large.
 * @type {Map<string, {text: string, drawn: Drawn}>}
 */
const formatted = new Map();

/** @param {Message} m */
function formattedText(m) {
  // The content of a summary of older messages is an object, with the summary in `text`.
  const text = m.error ?? contentText(isSummary(m) ? Object(m.content).text : m.content);
  if (!text) return nothing;
  let cached = formatted.get(m.role + m.id);
  if (cached?.text !== text) {
    if (formatted.size > 5000) formatted.clear();
    cached = { text, drawn: format(m.role, text) };
    formatted.set(m.role + m.id, cached);
  }
  return cached?.drawn;
}

/**
 * @param {string} role
 * @param {string} text
 */
function format(role, text) {
  if (role === "assistant" || role === "reasoning") return markdown(text);
  if (role === "tool" || role === "activity") return output(text);
  return plain(text);
}
