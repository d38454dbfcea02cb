// The dialog that cancels or retries all runs of a filter. It counts the runs, lets the user confirm, and shows the
// progress. A `Batch` does the work, in the phases "counting", "asking" (for the confirmation), "working" and "over".
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { mayAnywhere } from "../api/permissions.js";
import { count, number } from "../text/format.js";
import { actions, statusesOf } from "./actions.js";
import { Batch } from "./batch.js";

/** @import { Frame } from "../types.d.ts" */
/** @import { Action } from "./actions.js" */

/** The dialog names at most this many of the runs for which the cluster has refused the action. */
const maxListedRefusals = 20;

export class BulkActions {
  /** @type {Batch | undefined} */
  #batch;

  /** @param {Frame} frame */
  constructor(frame) {
    this.frame = frame;
    addEventListener("beforeunload", (e) => {
      if (this.#batch?.phase === "working") e.preventDefault();
    });
  }

  /**
   * The buttons for the actions that can apply to the runs of a filter. There are none if the user lacks the
   * permission.
   * @param {() => URLSearchParams} filter returns the query of the list
   */
  buttons(filter) {
    if (!mayAnywhere("create")) return nothing;
    return actions
      .filter((action) => statusesOf(action, filter()).length > 0)
      .map(
        (action) =>
          html`<button aria-haspopup="dialog"
            @click=${() => this.#begin(action, filter())}>${action.verb} all…</button>`,
      );
  }

  /**
   * @param {Action} action
   * @param {URLSearchParams} query
   */
  #begin(action, query) {
    const batch = new Batch(action, query, this.frame.draw);
    this.#batch = batch;
    batch.select().catch((e) => {
      if (this.#batch === batch) this.#close();
      this.frame.fail(e);
    });
    this.frame.draw();
  }

  #close() {
    if (this.#batch) this.#batch.stopped = true;
    this.#batch = undefined;
    this.frame.draw();
  }

  /**
   * The first call stops the work, so that the user sees how far it came. The next one closes the dialog.
   * @param {Event} e
   */
  #leave(e) {
    e.preventDefault();
    if (this.#batch?.phase === "working") this.#batch.stopped = true;
    else this.#close();
  }

  dialog() {
    const batch = this.#batch;
    const leave = (/** @type {Event} */ e) => this.#leave(e);
    const content = batch ? dialogContent(batch, leave) : nothing;
    return html`<dialog class="bulk" aria-labelledby="bulk-title" data-phase=${batch?.phase ?? nothing}
      @cancel=${leave}>${content}</dialog>`;
  }

  /** Call it after each drawing. */
  drawn() {
    const dialog = /** @type {HTMLDialogElement | null} */ (document.querySelector("dialog.bulk"));
    if (!this.#batch) dialog?.close();
    else if (dialog && !dialog.open) dialog.showModal();
  }
}

/**
 * @param {Batch} batch
 * @param {(e: Event) => void} leave stops the work, or closes the dialog
 */
function dialogContent(batch, leave) {
  const startButton =
    batch.phase === "asking" && batch.total > 0
      ? html`<button class="primary"
        @click=${() => batch.work()}>${batch.action.verb} ${count(batch.total, "run")}</button>`
      : nothing;
  return html`
      ${batch.phase === "counting" || batch.phase === "asking" ? confirmation(batch) : progress(batch)}
      <p class="buttons"><button autofocus @click=${leave}>${batch.phase === "working" ? "Stop" : "Close"}</button>
        ${startButton}</p>`;
}

/** @param {Batch} batch */
function confirmationTitle({ phase, action, total, openInterrupts }) {
  if (phase === "counting") return `Counting… ${count(total, "run")} so far`;
  if (total > 0) return `${action.verb} ${count(total, "run")}?`;
  return openInterrupts ? "No run of this filter is open" : `No run of this filter can be ${action.changedLabel}`;
}

/** @param {Batch} batch */
function confirmation(batch) {
  const { phase, action } = batch;
  const title = confirmationTitle(batch);
  const choice = phase === "asking" && action.leavesInterruptsOpen ? interruptsChoice(batch) : nothing;
  return html`<h2 id="bulk-title" aria-live="polite">${title}</h2><p>${action.effect}</p>${choice}
    ${phase === "asking" ? leftOutRuns(batch) : stallWarning(batch.stalled)}`;
}

/** @param {Batch} batch */
function leftOutRuns({ action, leftOut: { unchanged, refused } }) {
  const parts = [
    unchanged > 0 && `${number(unchanged)} ${action.unchangedLabel}`,
    refused.length > 0 && `${number(refused.length)} cannot be ${action.changedLabel}`,
  ].filter(Boolean);
  return parts.length === 0 ? nothing : html`<p>Left out: ${parts.join(", ")}.</p>${refusalList(refused)}`;
}

/** @param {import("./batch.js").Refusal[]} refused */
function refusalList(refused) {
  const items = refused
    .slice(0, maxListedRefusals)
    .map(
      ({ runId, why }) =>
        html`<li><a href="/ui/runs/${encodeURIComponent(runId)}" target="_blank">${runId}</a>: ${why}</li>`,
    );
  return refused.length === 0 ? nothing : html`<ul aria-label="Refused runs">${items}</ul>`;
}

/** @param {boolean} stalled */
const stallWarning = (stalled) =>
  stalled
    ? html`<p class="warn" role="alert">The node does not respond at the moment. The page tries again.</p>`
    : nothing;

/** @param {Batch} batch */
function interruptsChoice(batch) {
  const include = (/** @type {Event} */ e) =>
    batch.includeInterrupts(/** @type {HTMLInputElement} */ (e.target).checked);
  return html`<p><label><input type="checkbox" @change=${include}> Cancel open interrupts, too</label></p>
    ${batch.withInterrupts ? nothing : openInterruptsWarning(batch.openInterrupts)}`;
}

/** @param {number | undefined} n */
function openInterruptsWarning(n) {
  const fact =
    n === undefined ? "Interrupts can still be open" : `${count(n, "interrupt")} ${n === 1 ? "stays" : "stay"} open`;
  return n === 0 ? nothing : html`<p class="warn" role="status">${fact}. A later approval continues the work.</p>`;
}

/**
 * Shows the counts, as in "7 of 9 runs: 5 cancelled, 2 had ended".
 * @param {Batch} batch
 */
function progress({ phase, action, total, done, unchanged, refused, stalled, openInterrupts }) {
  const handled = done + unchanged + refused.length;
  const parts = [
    `${number(done)} ${action.changedLabel}`,
    unchanged > 0 && `${number(unchanged)} ${action.unchangedLabel}`,
    refused.length > 0 && `${number(refused.length)} refused`,
  ];
  const ending = handled < total ? "Stopped" : "Done";
  const title = phase === "working" ? "Keep this page open" : ending;
  return html`<h2 id="bulk-title" aria-live="polite">${title}</h2>
    <progress aria-label="Progress" max=${total} value=${handled}></progress>
    <p>${number(handled)} of ${count(total, "run")}: ${parts.filter(Boolean).join(", ")}.</p>
    ${phase === "over" ? openInterruptsWarning(openInterrupts) : nothing}
    ${stallWarning(stalled && phase === "working")}
    ${stalled && phase === "over" ? html`<p class="warn">The last requests got no response. They may have had their effect.</p>` : nothing}
    ${refusalList(refused)}`;
}
