// When the user opens a run from a search result, this scrolls to the message and highlights the search words.
import { matchRanges, wordsOf } from "../text/search-highlight.js";

/** @import { Moment } from "./at-offset.js" */

/**
 * The view loads only the newest messages. This returns how many it needs to include the message with an id. It returns
 * undefined if that message is not in `moment`, but can be among the omitted older ones. A tool's result is shown
 * inside its call, so for a result, the message with the call counts.
 * @param {Moment} moment
 * @param {string} id
 */
export function messagesNeededFor({ messages, omitted }, id) {
  let i = messages.findIndex((m) => (m.id ?? "") === id);
  const { role, toolCallId } = messages[i] ?? {};
  if (role === "tool") i = messages.findIndex((m) => m.toolCalls?.some((c) => c.id === toolCallId));
  if (i >= 0) return messages.length - i;
  return omitted > 0 ? undefined : messages.length;
}

/**
 * Scrolls to a message and marks the words of a search in it. It reports whether the web UI has the message.
 * The marks use the CSS Custom Highlight API, so they change no element that lit-html or DOMPurify made.
 * @param {string} id
 * @param {string} query
 */
export function reveal(id, query) {
  const quoted = CSS.escape(id);
  const words = wordsOf(query);
  // Some frameworks give their messages no id. Then the words tell them apart.
  const candidates = [
    ...document.querySelectorAll(`.transcript :is([data-message-id="${quoted}"], [data-result-id="${quoted}"])`),
  ];
  const message = candidates.find((m) => words.every((word) => rangesIn(m, [word]).length > 0)) ?? candidates[0];
  if (!(message instanceof HTMLElement)) return false;
  const ranges = rangesIn(message, words);
  for (const inner of [message, ...ranges.map((r) => r.startContainer.parentElement)])
    inner?.closest("details")?.setAttribute("open", "");
  // At most 1000 matches are marked. A browser without this API only draws the frame that `aria-current` causes.
  CSS.highlights?.set("hit", new Highlight(...ranges.slice(0, 1000)));
  message.setAttribute("aria-current", "true");
  message.tabIndex = -1;
  message.focus({ preventScroll: true });
  message.scrollIntoView({ block: "center" });
  if (ranges.length > 0) centre(ranges[0]);
  return true;
}

/**
 * Returns where a message has the words.
 * @param {Element} message
 * @param {string[]} words
 */
function rangesIn(message, words) {
  const texts = document.createTreeWalker(message, NodeFilter.SHOW_TEXT);
  const ranges = [];
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    const parent = /** @type {Element} */ (text.parentElement);
    // Skips the header of a message, and the preview line of a tool call, which only repeats its content.
    if (parent.closest("header, .arguments, .result, .took")) continue;
    // A tool's result is drawn inside its call, but is a message of its own.
    if (parent.closest("[data-result-id]") !== message.closest("[data-result-id]")) continue;
    for (const { from, to } of matchRanges(text.nodeValue ?? "", words)) {
      const range = new Range();
      range.setStart(text, from);
      range.setEnd(text, to);
      ranges.push(range);
    }
  }
  return ranges;
}

/**
 * Scrolls each box around a range, so that the range is in its middle. A message can be longer than the window.
 * @param {Range} range
 */
function centre(range) {
  for (let box = range.startContainer.parentElement; box; box = box.parentElement) {
    const { top, height } =
      box === document.scrollingElement ? { top: 0, height: innerHeight } : box.getBoundingClientRect();
    box.scrollTop += range.getBoundingClientRect().top - top - height / 2;
  }
}
