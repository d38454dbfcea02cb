// Shows the metadata of a run or a thread as chips that link to a filtered list.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { stripControls } from "./text/safe-html.js";

/** @import { Metadata } from "./types.d.ts" */

/** How many fields are shown. */
const maxChips = 12;

/**
 * The title that somebody has given to a thread, or "".
 * @param {Metadata | null | undefined} metadata
 */
export const titleIn = (metadata) => (typeof metadata?.title === "string" ? stripControls(metadata.title).trim() : "");

/**
 * Shows the short values. Each one leads to a list with this filter.
 * @param {Metadata | null | undefined} metadata
 * @param {string} list the address of the list
 * @param {string} [except] a name that is shown elsewhere
 */
export function metadataChips(metadata, list, except) {
  const fields = shortFields(metadata ?? {}).filter(({ name }) => name !== except);
  if (fields.length === 0) return nothing;
  const chips = fields.slice(0, maxChips).map(({ name, text }) => {
    const filter = new URLSearchParams([[`metadata.${name}`, text]]);
    return html`<li><a href="${list}?${filter}">${name} <b>${text}</b></a></li>`;
  });
  return html`<ul class="metadata" aria-label="Metadata">${chips}
    ${fields.length > maxChips ? html`<li class="dim">and ${fields.length - maxChips} more</li>` : nothing}</ul>`;
}

/**
 * Returns the fields by which the API can filter: those with a short name and a short string, number or boolean.
 * @param {Metadata} metadata
 */
function shortFields(metadata) {
  const bytes = (/** @type {string} */ text) => new TextEncoder().encode(text).length;
  return Object.entries(metadata).flatMap(([name, value]) => {
    const text = typeof value === "string" ? value : JSON.stringify(value);
    // Not an array, an object or null.
    const isScalar = typeof value === "string" || !/^([[{]|null$)/.test(text);
    return isScalar && bytes(name) <= 128 && bytes(text) <= 256 ? [{ name, text }] : [];
  });
}
