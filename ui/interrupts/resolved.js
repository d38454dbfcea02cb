// The list of resolved and cancelled interrupts: who has decided, and what the decision was.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { whoIs } from "../api/permissions.js";
import { bare } from "../text/markup.js";
import { origin, wording } from "./cards.js";
import { approvedIn, isDenial } from "./decision.js";
import { shownCalls } from "./langchain-review.js";

/** @import { Interrupt, Question } from "../types.d.ts" */

/** How many characters of arguments and of a decision are shown. */
const most = 1000;

/** @param {Interrupt} asked */
export const isAnswered = ({ status }) => status === "resolved" || status === "cancelled";

/** @param {Question[]} questions */
export const answered = (questions) =>
  questions.length === 0
    ? nothing
    : html`<ul class="answered" aria-label="Decided interrupts">${questions.map(line)}</ul>`;

/** @param {Question} asked */
function decisionLabel(asked) {
  if (asked.status === "cancelled") return "Cancelled";
  if (approvedIn(asked) === true) return "Approved";
  return isDenial(asked) ? "Denied" : "Resolved";
}

/** @param {Question} asked */
function line(asked) {
  const { response, answeredBy, byRunId } = asked;
  const verdict = decisionLabel(asked);
  const text = JSON.stringify(response) ?? "";
  // The label already says all about a plain approval or denial.
  const saysMore = !/^(|true|false|\{"approved":(true|false)\})$/.test(text);
  const calls = shownCalls(asked).map(
    (call) => html`<p class="below"><span class="name">${call.name}</span> ${cut(call.arguments ?? "")}</p>`,
  );
  const decidedBy = answeredBy ? ` by ${whoIs(answeredBy)}` : nothing;
  const runLink = byRunId
    ? html` <a class="thread" href="/ui/runs/${encodeURIComponent(byRunId)}">in run ${byRunId}</a>`
    : nothing;
  return html`<li data-interrupt-id=${asked.interruptId} data-status=${asked.status} data-verdict=${verdict}>${origin(asked)}
    <p class="asked" dir="auto">${wording(asked)}</p>
    ${calls}
    <p><b>${verdict}</b>${decidedBy}${runLink}</p>
    ${saysMore ? html`<p class="below">${cut(text)}</p>` : nothing}</li>`;
}

/** @param {string} text */
const cut = (text) => bare(text.slice(0, most)) + (text.length > most ? "…" : "");
