// The search box at the top of every view.
import { html } from "../libraries/lit-html/lit-html.js";

/** @param {URLSearchParams} query of the shown search. A new search keeps its filters */
export function searchBox(query) {
  /** @param {SubmitEvent} e */
  const submit = (e) => {
    e.preventDefault(); // the web UI's Content-Security-Policy lets no form send a request
    const next = new URLSearchParams(query);
    next.set("q", String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get("q")).trim());
    location.assign(`/ui/search?${next}`);
  };
  return html`<form role="search" @submit=${submit}>
    <input type="search" name="q" aria-label="Search all conversations" placeholder="Search words or an id"
      enterkeyhint="search" value=${query.get("q") ?? ""}></form>`;
}

/** Lets the key "/" focus the search box. In the run view, it focuses the box that searches the run. */
export const listenForSlash = () =>
  addEventListener("keydown", (e) => {
    if (e.key !== "/" || e.ctrlKey || e.metaKey) return;
    const target = /** @type {Element} */ (e.target);
    if (target.matches("input:not([type=range]), textarea, dialog *")) return;
    e.preventDefault();
    // Only the run view has ".heads", the row above its columns.
    const box = document.querySelector(".heads input") ?? document.querySelector("[role=search] input");
    /** @type {HTMLElement | null} */ (box)?.focus();
  });
