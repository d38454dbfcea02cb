// The heading of a thread, and the form that changes its title. The title is a field of the thread's metadata.
import { html } from "./libraries/lit-html/lit-html.js";
import { titleIn } from "./metadata-chips.js";
import { may } from "./api/permissions.js";
import { post, threadPath } from "./api/request.js";

/** @import { Frame, Thread } from "./types.d.ts" */

export class ThreadTitle {
  #editing = false;
  /** Whether the next drawing selects the text of the input, because the form has just opened. */
  #focus = false;

  /**
   * @param {Frame} frame
   * @param {() => Promise<void>} load reads the thread again
   */
  constructor(frame, load) {
    this.frame = frame;
    this.load = load;
  }

  /** @param {Thread} thread */
  draw({ threadId, metadata, runs }) {
    const title = titleIn(metadata);
    const heading = title
      ? html`<h1 class="worded" dir="auto">${title}</h1><span class="thread">${threadId}</span>`
      : html`<h1>${threadId}</h1>`;
    // Renaming needs the permission `create`, and a thread with a run.
    if (!may("create", { threadId }) || runs.length === 0) return heading;
    const renameControl = !this.#editing
      ? html`<button class="quiet" @click=${() => this.#edit(true)}>Rename</button>`
      : html`<form class="rename" @submit=${(/** @type {SubmitEvent} */ e) => this.#save(e)}><input name="title"
        aria-label="Title" value=${title}>
        <button class="primary">Save</button><button type="button" class="quiet"
          @click=${() => this.#edit(false)}>Cancel</button></form>`;
    return html`${heading}${renameControl}`;
  }

  /** @param {boolean} editing */
  #edit(editing) {
    this.#editing = editing;
    this.#focus = editing;
    this.frame.draw();
  }

  /** Call it after each drawing. */
  drawn() {
    if (this.#focus) /** @type {HTMLInputElement | null} */ (document.querySelector(".rename input"))?.select();
    this.#focus = false;
  }

  /**
   * An empty title removes it.
   * @param {SubmitEvent} e
   */
  async #save(e) {
    e.preventDefault();
    const title = String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get("title")).trim() || null;
    try {
      await post(threadPath(this.frame.id), JSON.stringify({ metadata: { title } }), "PATCH");
      await this.load();
      this.#edit(false);
    } catch (error) {
      this.frame.notice(error instanceof Error ? error.message : String(error));
    }
  }
}
