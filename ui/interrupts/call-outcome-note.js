// Says what has become of the call of an interrupt. The interrupt's status does not tell it: an interrupt reopens if
// the run with its approval fails, although the call may have run by then.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { briefId } from "../text/format.js";
import { approvedIn } from "./denial-check.js";
import { reviewedCalls } from "./langchain-review-parser.js";

/** @import { Call, Interrupt, InterruptEntry } from "../types.d.ts" */

/** @type {Partial<Record<Call["outcome"], string>>} */
const notes = {
  succeeded: "Has already run",
  failed: "Has already run, and failed",
  interrupted: "May have run",
  denied: "A later turn has closed the call",
};

/**
 * Reports whether an entry can get a note. After an approval, a call that has run is no surprise.
 * @param {Interrupt} entry
 */
export const showsOutcome = (entry) =>
  (Boolean(entry.interrupt.toolCallId) || reviewedCalls(entry).length > 0) && approvedIn(entry) !== true;

/** @param {InterruptEntry} entry */
export function outcomeNote(entry) {
  const { callOutcome, resultRunId, byRunId, status } = entry;
  const text = callOutcome && notes[callOutcome];
  const repeatsDecision = callOutcome === "denied" && (byRunId || status === "cancelled");
  if (!text || !showsOutcome(entry) || repeatsDecision) return nothing;
  const link = resultRunId
    ? html` <a href="/ui/runs/${encodeURIComponent(resultRunId)}?tab=tools"
        title=${resultRunId}>See run ${briefId(resultRunId)}</a>`
    : nothing;
  return html`<span class="outcome" role="note" data-outcome=${callOutcome}><strong>${text}.</strong>${link}</span>`;
}
