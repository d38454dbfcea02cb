// The list of resolved and cancelled interrupts: who has decided, and what the decision was.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { whoIs } from "../api/permissions.js";
import { outcomeNote } from "./call-outcome-note.js";
import { interruptText, origin } from "./entry.js";
import { earlierDecisions } from "./earlier-decisions.js";
import { visibleCalls } from "./langchain-review-parser.js";
import { cut, payloadLine, verdictLabel } from "./verdict.js";

/** @import { Interrupt, InterruptEntry } from "../types.d.ts" */

/** @param {Interrupt} entry */
export const isDecided = ({ status }) => status === "resolved" || status === "cancelled";

/** @param {InterruptEntry[]} entries */
export const decidedList = (entries) =>
  entries.length === 0 ? nothing : html`<ul class="answered" aria-label="Decided interrupts">${entries.map(line)}</ul>`;

/** @param {InterruptEntry} entry */
function line(entry) {
  const { answeredBy, byRunId } = entry;
  const label = verdictLabel(entry);
  const calls = visibleCalls(entry).map(
    (call) => html`<p class="below"><span class="name">${call.name}</span> ${cut(call.arguments ?? "")}</p>`,
  );
  const decidedBy = answeredBy ? ` by ${whoIs(answeredBy)}` : nothing;
  const runLink = byRunId
    ? html` <a class="thread" href="/ui/runs/${encodeURIComponent(byRunId)}">in run ${byRunId}</a>`
    : nothing;
  return html`<li data-interrupt-id=${entry.interruptId} data-status=${entry.status}
    data-verdict=${label}>${origin(entry)}
    <p class="asked" dir="auto">${interruptText(entry)}</p>
    ${calls}
    ${earlierDecisions(entry)}
    <p><b>${label}</b>${decidedBy}${runLink}</p>
    ${outcomeNote(entry)}
    ${payloadLine(entry)}</li>`;
}
