// Says what has become of the call of an interrupt. The interrupt's status does not tell it: an interrupt reopens if
// the run with its approval fails, although the call may have run by then.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { briefId } from "../text/format.js";
import { refuses } from "./earlier-decisions.js";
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
  (Boolean(entry.interrupt.toolCallId) || reviewedCalls(entry).length > 0) && entry.verdict !== "approved";

/** @param {InterruptEntry} entry */
export function outcomeNote(entry) {
  const { callOutcome, resultRunId } = entry;
  const text = callOutcome && notes[callOutcome];
  if (!text || !showsOutcome(entry) || decisionsExplain(entry)) return nothing;
  const link = resultRunId
    ? html` <a href="/ui/runs/${encodeURIComponent(resultRunId)}?tab=tools"
        title=${resultRunId}>See run ${briefId(resultRunId)}</a>`
    : nothing;
  return html`<span class="outcome" role="note" data-outcome=${callOutcome}><strong>${text}.</strong>${link}</span>`;
}

/**
 * Reports whether the decisions on an entry say what has become of its call, and say it better than a note.
 * @param {InterruptEntry} entry
 */
function decisionsExplain({ callOutcome, resultRunId, byRunId, status, earlierDecisions = [] }) {
  // No event shows that a run was cancelled before it had a host, so its call counts as interrupted.
  if (callOutcome === "interrupted")
    return (
      status === "pending" && !resultRunId && earlierDecisions.length > 0 && !earlierDecisions.some((d) => d.begun)
    );
  if (callOutcome !== "denied") return false;
  const wasRefused = earlierDecisions.some((d) => (resultRunId ? d.runId === resultRunId : refuses(d)));
  return Boolean(byRunId) || status === "cancelled" || wasRefused;
}
