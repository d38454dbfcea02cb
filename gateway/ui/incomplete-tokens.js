// Marks the tokens of a run or a thread whose summary is incomplete. A summary does not say why, so the mark asks the
// node when the user points at it.
import { html } from "./libraries/lit-html/lit-html.js";
import { get, runPath } from "./api/request.js";
import { missingTokens } from "./token-counts.js";

/** @import { TokenSum } from "./types.d.ts" */

/** @typedef {{runId: string} | {threadId: string}} Owner */

/**
 * @param {Owner} owner
 * @returns {Promise<TokenSum>}
 */
async function tokensOf(owner) {
  if ("runId" in owner) return (await get(`${runPath(owner.runId)}/usage`)).own;
  return (await get(`/v1/stats?${new URLSearchParams({ threadId: owner.threadId, since: "0" })}`)).tokens;
}

/**
 * Draws a text as a link to the page that says what the tokens lack.
 * @param {string} text
 * @param {Owner} owner
 */
export function incompleteTokens(text, owner) {
  const href =
    "runId" in owner
      ? `/ui/runs/${encodeURIComponent(owner.runId)}`
      : `/ui/stats?${new URLSearchParams({ threadId: owner.threadId, last: "all" })}`;
  const explain = (/** @type {Event} */ e) => {
    const link = /** @type {HTMLElement} */ (e.currentTarget);
    // After a failure, the link still leads to the reason.
    tokensOf(owner).then((sum) => (link.title = `Incomplete: ${missingTokens(sum)}`), console.info);
  };
  return html`<a class="warn" href=${href} title="Incomplete" @pointerenter=${explain} @focus=${explain}>${text}</a>`;
}
