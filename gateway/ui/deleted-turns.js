// The notes in a thread's transcript that show where turns were deleted.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { turnsOf } from "./thread-branch.js";

/**
 * Returns a function that draws the note above a message, if there is one. The id "" is the end of the branch.
 * @param {import("./thread-branch.js").Branch} branch
 */
export function deletedTurnNotes(branch) {
  const turns = turnsOf(branch);
  const messageIds = new Set(branch.afterDeleted?.map((runId) => turns.get(runId)?.before));
  return (/** @type {string} */ messageId) =>
    messageIds.has(messageId)
      ? html`<p class="turning" role="note" data-deleted>A part of the conversation was deleted here.</p>`
      : nothing;
}
