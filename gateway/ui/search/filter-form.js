// The form "More filters": by thread, agent, metadata, duration and time.
import { html, nothing } from "../libraries/lit-html/lit-html.js";

/**
 * @typedef {object} Entered what the user has entered, without the empty fields
 * @property {{name: string, value: string}} [metadata] its value can be empty
 * @property {string} [minDurationMs]
 * @property {{[name: string]: string}} others by the names of the filters
 */

/**
 * @param {(filter: string) => boolean} offers whether the view has a filter that not all views have
 * @param {(entered: Entered) => void} apply
 */
export function filterForm(offers, apply) {
  /** @param {SubmitEvent} e */
  const submit = (e) => {
    e.preventDefault();
    apply(readForm(new FormData(/** @type {HTMLFormElement} */ (e.target))));
  };
  const threadField = offers("threadPrefix")
    ? html`<label>Thread id begins with <input name="threadPrefix" spellcheck="false"></label>`
    : nothing;
  const durationField = offers("minDurationMs")
    ? html`<label>Duration in seconds, at least <input name="seconds" type="number" min="0" step="any"></label>`
    : nothing;
  return html`<form class="more-filters" aria-label="More filters" @submit=${submit} @input=${requireName}>
      ${threadField}
      <label>Agent <input name="agent" spellcheck="false"></label>
      <label>Metadata name <input name="name" spellcheck="false"></label>
      <label>Metadata value <input name="value" spellcheck="false"></label>
      ${durationField}
      <label>Since <input name="since" type="datetime-local"></label>
      <label>Until <input name="until" type="datetime-local"></label>
      <button class="primary">Apply</button></form>`;
}

/**
 * A value of metadata can filter nothing without its name.
 * @param {Event} e
 */
function requireName(e) {
  const field = (/** @type {string} */ name) =>
    /** @type {HTMLInputElement} */ (/** @type {HTMLFormElement} */ (e.currentTarget).elements.namedItem(name));
  const lacksName = field("value").value !== "" && field("name").value === "";
  field("name").setCustomValidity(lacksName ? "Enter the name of the metadata that has this value." : "");
}

/**
 * @param {FormData} form
 * @returns {Entered}
 */
function readForm(form) {
  const text = (/** @type {string} */ name) => String(form.get(name) ?? "");
  const time = (/** @type {string} */ name) => text(name) && String(Math.max(0, new Date(text(name)).getTime()));
  const others = {
    threadPrefix: text("threadPrefix"),
    agent: text("agent"),
    since: time("since"),
    until: time("until"),
  };
  return {
    metadata: text("name") ? { name: text("name"), value: text("value") } : undefined,
    minDurationMs: text("seconds") ? String(Math.round(1000 * Number(text("seconds")))) : undefined,
    others: Object.fromEntries(Object.entries(others).filter(([, value]) => value)),
  };
}
