// The lines in a conversation that say where a turn was stopped. Its reply would otherwise look whole.
import { html } from "./libraries/lit-html/lit-html.js";
import { turnsOf } from "./thread-branch.js";

/** @import { Branch } from "./thread-branch.js" */
/** @import { Run } from "./types.d.ts" */

/** @param {Run} run */
export const stoppedNote = ({ runId }) =>
  html`<p class="turning" role="note" data-stopped-run=${runId}><b
    class="warn">This turn was stopped.</b> Its reply can be incomplete.</p>`;

/**
 * Returns a function that draws the lines above a message. Its id is "" for the end of the branch.
 * @param {Branch} branch
 * @param {Run[]} runs of the thread, the newest first
 */
export function stoppedTurnNotes(branch, runs) {
  const turns = turnsOf(branch);
  const retried = new Set(runs.filter((run) => turns.has(run.runId)).map((run) => run.retryOf));
  const stopped = runs.filter((run) => run.status === "cancelled" && !retried.has(run.runId)).reverse();
  return (/** @type {string} */ messageId) =>
    stopped.filter((run) => turns.get(run.runId)?.next === messageId).map(stoppedNote);
}
