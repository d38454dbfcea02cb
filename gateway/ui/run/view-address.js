// Reads and writes the query of the run view's URL, as in `?at=12&tab=steps&step=fetch`. It names the shown moment (the
// run as it was after 12 events), the tab and the open step.

/**
 * @typedef {object} Address
 * @property {number | null} at the chosen offset; null: the end
 * @property {string} tab "": the default
 * @property {string | null} step the name of the step that is open
 */

/**
 * @param {URLSearchParams} query
 * @returns {Address}
 */
export function readAddress(query) {
  const at = query.get("at");
  return {
    at: at !== null && /^\d+$/.test(at) ? Number(at) : null,
    tab: query.get("tab") ?? "",
    step: query.get("step"),
  };
}

/**
 * @param {Address} address
 * @param {boolean} [addsToHistory] lets the browser's back button undo this change
 */
export function writeAddress({ at, tab, step }, addsToHistory) {
  const query = new URLSearchParams(location.search);
  if (at === null) query.delete("at");
  else query.set("at", String(at));
  if (tab) query.set("tab", tab);
  else query.delete("tab");
  if (step === null) query.delete("step");
  else query.set("step", step);
  const url = location.pathname + (query.size > 0 ? `?${query}` : "");
  if (addsToHistory) history.pushState(null, "", url);
  else history.replaceState(null, "", url);
}

/**
 * Handles plain clicks on links to another moment of this run, so that they cause no reload.
 * @param {(offset: number) => void} go
 */
export function interceptMomentLinks(go) {
  document.addEventListener("click", (e) => {
    const link = /** @type {Element} */ (e.target).closest?.('a[href^="?at="]');
    if (!link || e.ctrlKey || e.metaKey || e.shiftKey || e.button !== 0) return;
    e.preventDefault();
    go(Number(new URLSearchParams(link.getAttribute("href") ?? "").get("at")));
  });
}
