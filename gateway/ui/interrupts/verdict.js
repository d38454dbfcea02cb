// The words for a decision. The node has read its payload, and gives the result as `verdict`.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { stripControls } from "../text/safe-html.js";

/** @import { Interrupt } from "../types.d.ts" */

/** How many characters of arguments and of a payload are shown. */
const maxCharacters = 1000;

const labels = { approved: "Approved", denied: "Denied", mixed: "Partly approved", cancelled: "Cancelled" };

/** @param {Pick<Interrupt, "verdict">} decision */
export const verdictLabel = ({ verdict }) => (verdict ? labels[verdict] : "Resolved");

/**
 * Shows a payload, unless the label says all about it.
 * @param {Pick<Interrupt, "response">} decision
 */
export function payloadLine({ response }) {
  const text = JSON.stringify(response) ?? "";
  return /^(|true|false|\{"approved":(true|false)\})$/.test(text) ? nothing : html`<p class="below">${cut(text)}</p>`;
}

/** @param {string} text */
export const cut = (text) => stripControls(text.slice(0, maxCharacters)) + (text.length > maxCharacters ? "…" : "");
