// Shows the metadata of a run or a thread as chips that link to a filtered list.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { isUpgraded } from "./api/permissions.js";
import { bare } from "./text/markup.js";

/** @import { Metadata } from "./types.d.ts" */

/** How many fields are shown. */
const most = 12;

/**
 * The title that somebody has given to a thread, or "".
 * @param {Metadata | null | undefined} metadata
 */
export const titleIn = (metadata) => (typeof metadata?.title === "string" ? bare(metadata.title).trim() : "");

/**
 * Shows the short values. Each one leads to a list with this filter.
 * @param {Metadata | null | undefined} metadata
 * @param {string} list the address of the list
 * @param {string} [except] a name that is shown elsewhere
 */
export function metadataChips(metadata, list, except) {
  const bytes = (/** @type {string} */ text) => new TextEncoder().encode(text).length;
  const members = Object.entries(metadata ?? {}).flatMap(([name, value]) => {
    const text = typeof value === "string" ? value : JSON.stringify(value);
    const scalar = typeof value === "string" || !/^([[{]|null$)/.test(text);
    return scalar && name !== except && bytes(name) <= 128 && bytes(text) <= 256 ? [[name, text]] : [];
  });
  if (members.length === 0) return nothing;
  const chips = members.slice(0, most).map(([name, text]) => {
    const filter = new URLSearchParams([[`metadata.${name}`, text]]);
    return html`<li><a href=${isUpgraded() ? `${list}?${filter}` : nothing}>${name} <b>${text}</b></a></li>`;
  });
  return html`<ul class="metadata" aria-label="Metadata">${chips}
    ${members.length > most ? html`<li class="dim">and ${members.length - most} more</li>` : nothing}</ul>`;
}
