// The keyboard shortcuts of the run view, and the dialog that lists them.
import { html } from "../libraries/lit-html/lit-html.js";

/** The tabs by their id, each as [label, the key that opens it]. */
export const tabs = /** @type {const} */ ({
  transcript: ["Transcript", "t"],
  steps: ["Steps", "p"],
  tools: ["Tools", "o"],
  state: ["State", "s"],
  events: ["Events", "e"],
  run: ["Run", "r"],
});

/**
 * @typedef {object} Navigation
 * @property {() => number} offset the shown moment
 * @property {() => number} tail
 * @property {(offset: number | null) => void} go null: the end
 * @property {(step: 1 | -1) => void} beyondDeltas moves forward or back, and skips streamed pieces and step records
 * @property {(tab: string) => void} open shows a tab
 */

/** @param {Navigation} navigation */
export function listenForShortcuts(navigation) {
  addEventListener("keydown", (e) => {
    const target = /** @type {Element} */ (e.target);
    if (e.ctrlKey || e.metaKey || e.altKey || document.querySelector("dialog[open]")) return;
    if (target.matches("input:not([type=range]), textarea, select, [contenteditable]")) return;
    const step = e.shiftKey ? Math.max(1, Math.round(navigation.tail() / 20)) : 1;
    // The entry of `tabs` whose shortcut was pressed, as [id, [label, key]].
    const tab = Object.entries(tabs).find(([, [, key]]) => key === e.key);
    /** @type {{[key: string]: () => void}} */
    const actions = {
      ArrowLeft: () => navigation.go(navigation.offset() - step),
      ArrowRight: () => navigation.go(navigation.offset() + step),
      Home: () => navigation.go(0),
      End: () => navigation.go(null),
      j: () => navigation.beyondDeltas(1),
      k: () => navigation.beyondDeltas(-1),
      "?": showKeys,
    };
    const action = Object.hasOwn(actions, e.key) ? actions[e.key] : tab && (() => navigation.open(tab[0]));
    if (!action) return;
    e.preventDefault();
    action();
  });
}

export const showKeys = () => /** @type {HTMLDialogElement | null} */ (document.querySelector("#keys"))?.showModal();

export const keyList = () => html`<dialog id="keys" aria-labelledby="keys-title"><form method="dialog">
  <h2 id="keys-title">Keys</h2>
  <dl><dt>← →</dt><dd>one event back or forward. With Shift: a twentieth of the run</dd>
    <dt>k j</dt><dd>back or forward, past deltas and step records</dd>
    <dt>Home End</dt><dd>the beginning, the end</dd>
    ${Object.values(tabs).map(([name, key]) => html`<dt>${key}</dt><dd>${name}</dd>`)}
    <dt>/</dt><dd>find</dd><dt>?</dt><dd>this list</dd></dl>
  <button>Close</button></form></dialog>`;
