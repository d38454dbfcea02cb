// The markup of one card: the text of an interrupt, the calls that it is about, and the buttons with which a person
// decides. cards.js collects the decisions.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyCurl } from "../copy-button.js";
import { may } from "../api/permissions.js";
import { output } from "../text/safe-html.js";
import { roughly } from "../text/format.js";
import { visibleCalls } from "./langchain-review-parser.js";
import { outcomeNote } from "./call-outcome-note.js";
import { earlierDecisions } from "./earlier-decisions.js";
import { interruptText } from "./entry.js";
import { approvalObstacle, decisions, denialObstacle, proposedDecision } from "./decisions.js";

/** @import { Drawn, Interrupt, InterruptEntry } from "../types.d.ts" */
/** @import { Decision } from "./decisions.js" */

/**
 * @typedef {object} CardProps
 * @property {InterruptEntry} entry
 * @property {number} pendingCount how many interrupts of its run need a decision
 * @property {Decision | undefined} chosen the decision on this card, until it is sent
 * @property {boolean} isSending
 * @property {() => boolean} ignoresClicks true for a moment after cards have moved, when a click may hit the wrong one
 * @property {(decision: Decision) => void} choose
 * @property {() => string} curlCommand
 * @property {(text: string) => void} notice
 */

/** @param {CardProps} props */
export function card(props) {
  const { entry } = props;
  const controls = may("create", { threadId: entry.threadId })
    ? decisionBar(props)
    : html`<p class="dim">Your key or ticket may not decide on interrupts. ${outcomeNote(entry)}</p>`;
  return html`<div class="question" role="group" data-interrupt-id=${entry.interruptId} data-status=${entry.status}
      aria-label="Interrupt">
      <p class="asked" dir="auto">${interruptText(entry)}</p>
      <p class="terms">${needsWrite(entry) ? html`<span class="pill">needs write</span>` : nothing}
        ${expiryLabel(entry)}</p>
      ${visibleCalls(entry).map(callPreview)}
      ${earlierDecisions(entry)}
      ${controls}</div>`;
}

/** @param {CardProps} props */
function decisionBar(props) {
  const { entry } = props;
  const withdraw = decisionButton(props, decisions.withdraw, "Cancel the interrupt");
  // The note stands behind the buttons, so that they do not move when it appears.
  const note = outcomeNote(entry);
  if (entry.status === "expired") {
    // If other interrupts of the run are open, this one is cancelled together with the decisions on those.
    const action = props.pendingCount > 0 ? nothing : withdraw;
    return html`<div class="bar"><span class="dim">Nobody can decide on it any more.</span>${action}${note}</div>`;
  }
  if (needsWrite(entry) && !may("write", { threadId: entry.threadId }))
    return html`<div class="bar"><span
        class="dim">Only a key or ticket with <code>write</code> can decide on it.</span>${withdraw}${note}</div>`;
  /**
   * @param {Decision} decision
   * @param {string | undefined} obstacle
   */
  const offer = (decision, obstacle) =>
    obstacle ? html`<span class="dim">${obstacle}</span>` : decisionButton(props, decision);
  const approveButton = offer(decisions.approve, approvalObstacle(entry));
  const denyButton = offer(decisions.deny, denialObstacle(entry));
  return html`<div class="bar">${approveButton}${denyButton}${note}
      ${copyCurl(props.curlCommand)}
      <details><summary>Another decision</summary>${customDecisionForm(props, withdraw)}</details></div>`;
}

/**
 * The button is never `disabled`, because it would lose the focus.
 * @param {CardProps} props
 * @param {Decision} decision
 */
function decisionButton({ pendingCount, chosen, isSending, ignoresClicks, choose }, decision, name = decision.name) {
  const several = pendingCount > 1;
  const onClick = (/** @type {MouseEvent} */ e) => {
    if (!ignoresClicks() || isByKey(e)) choose(decision);
  };
  return html`<button type="button" class=${decision === decisions.approve && !several ? "primary" : ""}
    aria-disabled=${String(isSending || ignoresClicks())}
    aria-pressed=${several ? String(chosen === decision) : nothing}
    @click=${onClick}>${name}</button>`;
}

/**
 * The form that resolves an interrupt with any JSON.
 * @param {CardProps} props
 * @param {Drawn} withdrawButton
 */
function customDecisionForm({ entry, pendingCount, chosen, isSending, choose, notice }, withdrawButton) {
  /** @param {SubmitEvent} e */
  const submit = (e) => {
    e.preventDefault();
    const payload = String(new FormData(/** @type {HTMLFormElement} */ (e.target)).get("answer"));
    try {
      JSON.parse(payload);
    } catch (error) {
      return notice(`This is not JSON: ${/** @type {Error} */ (error).message}`);
    }
    choose({ name: "Send", status: "resolved", payload });
  };
  const example = `{"approved": ${proposedDecision(entry) === decisions.approve}}`;
  return html`<form @submit=${submit}>
    <textarea name="answer" aria-label="Decision as JSON" rows="3" spellcheck="false"
      .defaultValue=${example}></textarea>
    <button aria-disabled=${String(isSending)}
      aria-pressed=${pendingCount > 1 ? String(chosen?.name === "Send") : nothing}>Send</button> ${withdrawButton}</form>`;
}

/**
 * Reports whether the keyboard caused a click. The focus moves with its button, so such a click cannot hit the wrong
 * one.
 * @param {MouseEvent} click
 */
const isByKey = (click) => click.detail === 0 && click.target === document.activeElement;

/**
 * Reports whether the agent allows a decision only with the permission `write`. A cancel does not need it.
 * @param {Interrupt} entry
 */
const needsWrite = (entry) => entry.interrupt.metadata?.["runlog.needs"] === "write";

/** @param {import("./langchain-review-parser.js").VisibleCall} call */
function callPreview({ name, arguments: args = "", description }) {
  return html`<div class="wanted"><span class="name">${name}</span>${output(args)}
  ${description ? html`<p class="below" dir="auto">${description}</p>` : nothing}</div>`;
}

/**
 * When an interrupt expires, in ms since 1970. NaN: never.
 * @param {Interrupt} entry
 */
const expiry = ({ interrupt }) => (typeof interrupt.expiresAt === "string" ? Date.parse(interrupt.expiresAt) : NaN);

/**
 * Says that an interrupt has expired, or when it will.
 * @param {Interrupt} entry
 */
function expiryLabel(entry) {
  if (entry.status === "expired") return html`<span class="pill">expired</span>`;
  const leftMs = expiry(entry) - Date.now();
  return leftMs > 0 ? html`<span>expires in ${roughly(leftMs)}</span>` : nothing;
}
