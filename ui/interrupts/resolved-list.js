// The list of resolved and cancelled interrupts: who has decided, and what the decision was.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { whoIs } from "../api/permissions.js";
import { stripControls } from "../text/safe-html.js";
import { outcomeNote } from "./call-outcome-note.js";
import { interruptText, origin } from "./entry.js";
import { approvedIn, isDenial } from "./denial-check.js";
import { visibleCalls } from "./langchain-review-parser.js";

/** @import { Interrupt, InterruptEntry } from "../types.d.ts" */

/** How many characters of arguments and of a decision are shown. */
const maxCharacters = 1000;

/** @param {Interrupt} entry */
export const isDecided = ({ status }) => status === "resolved" || status === "cancelled";

/** @param {InterruptEntry[]} entries */
export const decidedList = (entries) =>
  entries.length === 0 ? nothing : html`<ul class="answered" aria-label="Decided interrupts">${entries.map(line)}</ul>`;

/** @param {InterruptEntry} entry */
function decisionLabel(entry) {
  if (entry.status === "cancelled") return "Cancelled";
  if (approvedIn(entry) === true) return "Approved";
  return isDenial(entry) ? "Denied" : "Resolved";
}

/** @param {InterruptEntry} entry */
function line(entry) {
  const { response, answeredBy, byRunId } = entry;
  const label = decisionLabel(entry);
  const text = JSON.stringify(response) ?? "";
  // The label already says all about a plain approval or denial.
  const saysMore = !/^(|true|false|\{"approved":(true|false)\})$/.test(text);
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
    <p><b>${label}</b>${decidedBy}${runLink}</p>
    ${outcomeNote(entry)}
    ${saysMore ? html`<p class="below">${cut(text)}</p>` : nothing}</li>`;
}

/** @param {string} text */
const cut = (text) => stripControls(text.slice(0, maxCharacters)) + (text.length > maxCharacters ? "…" : "");
