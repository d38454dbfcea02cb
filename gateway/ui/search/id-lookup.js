// Checks whether the text in the search box is the id of a run or a thread, and links to what it finds.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { get, isTemporary, runPath } from "../api/request.js";

/** @import { Drawn } from "../types.d.ts" */

/**
 * Returns links to the run and the thread with this id, if they exist. For a run, it also links to its thread.
 * @param {string} id
 * @returns {Promise<Drawn>}
 */
export async function linksTo(id) {
  // Most texts are no id, or none that the user may see.
  const find = (/** @type {string} */ path) => get(path).catch((e) => (isTemporary(e) ? Promise.reject(e) : undefined));
  const [run, list] = await Promise.all([
    find(runPath(id)),
    find(`/v1/runs?${new URLSearchParams({ threadId: id, limit: "1" })}`),
  ]);
  const threads = new Set([list?.runs[0]?.threadId, run?.threadId].filter(Boolean));
  return threads.size === 0
    ? nothing
    : html`<article class="hits" aria-label="Found by id">
    ${run?.runId ? link("run", id) : nothing}${[...threads].map((thread) => link("thread", thread))}</article>`;
}

/**
 * @param {"run" | "thread"} kind
 * @param {string} id
 */
const link = (kind, id) =>
  html`<a class="hit" href="/ui/${kind}s/${encodeURIComponent(id)}"><span class="who">${kind}</span> <span
    class="snippet">${id}</span></a>`;
