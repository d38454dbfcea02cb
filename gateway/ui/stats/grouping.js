// The grouping of the statistics: the parameter `by` in the address, its control, and the filter for one group.
import { html } from "../libraries/lit-html/lit-html.js";

const metadataPrefix = "metadata.";

/** @type {{[by: string]: string}} */
const labels = { agent: "Agent", tenant: "Tenant" };

/**
 * The grouping that an address asks for. The causes are always shown, so they are no choice.
 * @param {URLSearchParams} query
 */
export function groupingIn(query) {
  const by = query.get("by");
  return by && by !== "cause" ? by : "agent";
}

/**
 * The name in the metadata by which runs are grouped, or "".
 * @param {string} by
 */
const metadataName = (by) => (by.startsWith(metadataPrefix) ? by.slice(metadataPrefix.length) : "");

/**
 * What the values of a grouping are: "agent", "tenant", or a name in the metadata.
 * @param {string} by
 */
export const groupingName = (by) => metadataName(by) || by;

/**
 * The head of the column with the values.
 * @param {string} by
 */
export const groupingTitle = (by) => metadataName(by) || labels[by];

/**
 * @param {string} by
 * @param {(by: string) => void} choose gets "" for the default
 */
export function groupingChoice(by, choose) {
  const buttons = Object.entries(labels).map(
    ([value, label]) =>
      html`<button aria-pressed=${String(value === by)} @click=${() => choose(value)}>${label}</button>`,
  );
  const onChange = (/** @type {Event} */ e) => {
    const input = /** @type {HTMLInputElement} */ (e.target);
    const name = input.value.trim(); // the keyboard of a phone adds a blank after a word
    input.value = name;
    choose(name && metadataPrefix + name);
  };
  return html`<div class="choices" role="group" aria-label="Group by">${buttons}<input
    aria-label="Group by this name in the metadata" placeholder="Metadata name…" spellcheck="false" maxlength="128"
    .value=${metadataName(by)} @change=${onChange}></div>`;
}

/**
 * The address of the statistics of one group.
 * @param {URLSearchParams} query of the present address
 * @param {string} by
 * @param {string} value
 */
export function groupAddress(query, by, value) {
  const filtered = new URLSearchParams(query);
  if (by !== "tenant") filtered.set(by, value);
  // A longer prefix selects only a part of the tenant, and stays.
  else if (!query.get("threadPrefix")?.startsWith(`${value}:`)) filtered.set("threadPrefix", `${value}:`);
  return `/ui/stats?${filtered}`;
}
