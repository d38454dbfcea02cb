// Renders plain text, Markdown, the output of tools and JSON, and cuts texts that are too long to show.
//
// Texts of agents, tools and users are not trusted. Only this file turns text into markup, and all of it goes through
// DOMPurify. The Content-Security-Policy of the web UI is a second barrier.
import { html } from "../libraries/lit-html/lit-html.js";
import { unsafeHTML } from "../libraries/lit-html/directives/unsafe-html.js";
import DOMPurify from "../libraries/dompurify/dompurify.js";
import { Marked } from "../libraries/marked/marked.js";
import { AnsiUp } from "../libraries/ansi_up/ansi_up.js";
import { indent, pretty } from "./json.js";
import { number } from "./format.js";

/** Plain formatting. Nothing here loads anything, or does anything without a click. */
const allowed = {
  ALLOWED_TAGS: [
    "p",
    "br",
    "strong",
    "em",
    "del",
    "code",
    "pre",
    "blockquote",
    "ul",
    "ol",
    "li",
    "h3",
    "h4",
    "h5",
    "h6",
    "hr",
    "table",
    "thead",
    "tbody",
    "tr",
    "th",
    "td",
    "a",
    "span",
  ],
  ALLOWED_ATTR: ["href", "class", "align", "start"],
  ALLOWED_URI_REGEXP: /^(?:https?:|mailto:)/i,
  ALLOW_DATA_ATTR: false,
  ALLOW_ARIA_ATTR: false,
};
DOMPurify.addHook("afterSanitizeAttributes", (node) => {
  if (node.tagName === "A" && node.hasAttribute("href")) {
    node.setAttribute("rel", "noopener noreferrer nofollow");
    node.setAttribute("target", "_blank");
  }
  // Only the colours of terminals are classes. Other ones could make text look like a part of the web UI.
  if (node.hasAttribute("class") && !/^(ansi-[a-z-]+( |$))+$/.test(node.className)) node.removeAttribute("class");
});
/** @param {string} markup */
const clean = (markup) => unsafeHTML(DOMPurify.sanitize(markup, allowed));

/** @param {string} text */
const escape = (text) => text.replace(/[&<>"']/g, (c) => `&#${c.charCodeAt(0)};`);

const markdownParser = new Marked({
  gfm: true,
  breaks: true,
  renderer: {
    html: ({ text }) => escape(text),
    // A picture would be a request to the server of somebody else. The web UI shows its address instead.
    image: ({ href, text }) => `<a href="${escape(href)}">${escape(text || "picture")} (${escape(href)})</a>`,
    // The web UI has its own headings 1 and 2.
    heading({ tokens, depth }) {
      const level = Math.min(6, depth + 2);
      return `<h${level}>${this.parser.parseInline(tokens)}</h${level}>`;
    },
    checkbox: ({ checked }) => (checked ? "☑ " : "☐ "),
  },
});

/** Longer texts are shown without formatting, and beyond the second limit only their beginning. */
const maxFormattedLength = 100_000;
const maxVisibleLength = 300_000;

/**
 * Reports whether only the beginning of a text is shown.
 * @param {string} text
 */
export const isCut = (text) => text.length > maxVisibleLength;

/**
 * A text as it was written.
 * @param {string} text
 * @param {string} [hint] is shown below a text that was cut, and says where to get all of it
 */
export const plain = (text, hint = "The API returns the whole text.") => {
  const cutNote =
    text.length > maxVisibleLength
      ? html`<p
        class="cut">These are the first ${number(maxVisibleLength)} of ${number(text.length)} characters. ${hint}</p>`
      : "";
  return html`<div class="plain">${text.slice(0, maxVisibleLength)}</div>${cutNote}`;
};

/**
 * A text with Markdown. HTML in it stays text.
 * @param {string} text
 */
export function markdown(text) {
  if (text.length > maxFormattedLength) return plain(text);
  return html`<div class="markdown">${clean(/** @type {string} */ (markdownParser.parse(text)))}</div>`;
}

// Turns the colour codes of terminals into HTML. The four "styles" are really class names, which `colours` moves from
// the attribute `style` to `class`.
const terminal = Object.assign(new AnsiUp(), {
  use_classes: true,
  url_allowlist: {},
  boldStyle: "ansi-bold",
  faintStyle: "ansi-faint",
  italicStyle: "ansi-italic",
  underlineStyle: "ansi-underline",
});
/** Matches the escape sequences of terminals, and control characters other than tab and line feed. */
const controls =
  /\x1b(?:\[[0-9;:?<=>]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b]*(?:\x07|\x1b\\|$)|[ -/]*[0-~])|[\x00-\x08\x0b-\x1a\x1c-\x1f\x7f]/g;

/**
 * Removes the control codes of terminals.
 * @param {string} text
 */
export const stripControls = (text) => text.replace(controls, "").replaceAll("\x1b", "");

/**
 * The output of a tool: JSON with indentation, other text with the colours of a terminal.
 * @param {string} text
 */
export function output(text) {
  const short = text.slice(0, maxVisibleLength);
  const json = text.length > maxVisibleLength ? undefined : pretty(text);
  const content = json ?? (short.includes("\x1b") ? colours(short) : stripControls(short));
  const cutNote =
    text.length > maxVisibleLength
      ? html`<p
        class="cut">These are the first ${number(maxVisibleLength)} of ${number(text.length)} characters. “Copy curl” gives a command that prints all.</p>`
      : "";
  return html`<pre tabindex="0">${content}</pre>${cutNote}`;
}

/**
 * The colours are classes, so that they are readable in light and dark.
 * @param {string} text
 */
function colours(text) {
  const kept = text.replace(controls, (code) => (code.startsWith("\x1b[") && code.endsWith("m") ? code : ""));
  // The final code resets all colours. Otherwise `terminal` would carry them over into the next text.
  const markup = terminal.ansi_to_html(kept + "\x1b[0m");
  // ansi_up writes bold and similar as a style, which the policy forbids. Here each one is a class.
  const withClasses = markup.replace(
    /<span(?: style="([^"]*)")?(?: class="([^"]*)")?>/g,
    (_, style = "", names = "") => {
      const styleClasses = style.split(";").filter((/** @type {string} */ s) => s.startsWith("ansi-"));
      return `<span class="${[names, ...styleClasses].join(" ").trim()}">`;
    },
  );
  return clean(withClasses);
}

/**
 * Draws JSON with indentation. It is never parsed, so large numbers keep all their digits.
 * @param {string} text
 */
export const json = (text) => {
  const cutNote =
    text.length > maxVisibleLength
      ? html`<p
        class="cut">This is the beginning of ${number(text.length)} characters. “Copy curl” gives a command that prints all.</p>`
      : "";
  return html`<pre class="json" tabindex="0">${indent(text.slice(0, maxVisibleLength))}</pre>${cutNote}`;
};
