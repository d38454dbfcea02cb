// The button that saves a conversation as a file.
import { html } from "./libraries/lit-html/lit-html.js";
import { send } from "./api/request.js";

/** @import { Frame } from "./types.d.ts" */

/**
 * A plain link cannot send the header with the user's credential. So the web UI fetches the text itself, and gives it
 * to the browser as a file.
 * @param {Frame} frame
 * @param {string} path of a route that serves Markdown
 * @param {string} name of the file, without its extension
 */
export function downloadMarkdown(frame, path, name) {
  const download = async () => {
    try {
      const file = await (await send(path, { headers: { accept: "text/markdown" } })).blob();
      const link = Object.assign(document.createElement("a"), {
        href: URL.createObjectURL(file),
        download: `${name.replace(/[^\p{L}\p{N}_-]+/gu, "-").slice(0, 60)}.md`,
      });
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 60_000); // the browser reads it later
    } catch (e) {
      frame.notice(`The download failed. ${/** @type {Error} */ (e).message}`);
    }
  };
  return html`<button type="button" class="quiet" @click=${download}>Download as Markdown</button>`;
}
