// The decisions after which an interrupt has reopened. Without them it would look new, although its refund may be paid.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { whoIs } from "../api/permissions.js";
import { briefId } from "../text/format.js";
import { payloadLine, verdictLabel } from "./verdict.js";

/** @import { EarlierDecision, Interrupt } from "../types.d.ts" */

const runEnds = { failed: "failed", lost: "was lost", cancelled: "was cancelled" };

/** @param {Interrupt} entry */
export const earlierDecisions = ({ earlierDecisions = [] }) =>
  earlierDecisions.length === 0
    ? nothing
    : html`<ol class="earlier-decisions" aria-label="Earlier decisions">${earlierDecisions.map(line)}</ol>`;

/** @param {EarlierDecision} decision */
function line(decision) {
  const { runId, answeredBy } = decision;
  return html`<li data-earlier-run=${runId}><strong>${headline(decision)}</strong> ${consequence(decision)}
    ${answeredBy ? `Decided by ${whoIs(answeredBy)}.` : nothing}
    <a href="/ui/runs/${encodeURIComponent(runId)}" title=${runId}>See run ${briefId(runId)}</a>
    ${payloadLine(decision)}</li>`;
}

/** @param {EarlierDecision} decision */
function headline(decision) {
  const fate = decision.begun ? `and that run ${runEnds[decision.runStatus]}` : "but it was not carried out";
  return `${verdictLabel(decision)} before, ${fate}.`;
}

/** @param {EarlierDecision} decision */
function consequence(decision) {
  if (!decision.begun) return `That run ${runEnds[decision.runStatus]} before a host began it.`;
  return refuses(decision) ? nothing : "A host had begun to carry it out.";
}

/** @param {EarlierDecision} decision */
export const refuses = ({ verdict }) => verdict === "denied" || verdict === "cancelled";
