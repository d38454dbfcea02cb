// What an expanded step shows in the view "Steps": its attempts, its model, its arguments, and its result or error.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { output, stripControls } from "../text/safe-html.js";
import { bytes, duration, epochMark, exactClock, number } from "../text/format.js";
import { tokensInWords } from "../token-counts.js";
import { instructionParts, replyPart } from "./model-call.js";
import { statusOf } from "./step-data.js";

/** @import { ModelInstructions, NamedCall, Step } from "../types.d.ts" */
/** @import { Span } from "./step-attempts.js" */

/**
 * @param {Step} step
 * @param {(Span & {host?: string})[]} spans its attempts, each with its time and status
 * @param {NamedCall | undefined} call
 * @param {ModelInstructions | undefined} told what the step's model got beside the conversation
 */
export function stepDetails(step, spans, call, told) {
  const nameLine = part(
    "Name",
    html`<code>${step.name}</code> · <a href="?at=${step.offset + 1}"
      title="Show the run at the start of this step">event ${number(step.offset)}</a>`,
  );
  return html`<dl class="details">
    ${attemptsPart(step, spans)}
    ${modelPart(step)}
    ${instructionParts(step, told)}
    ${call?.arguments ? part("Arguments", output(call.arguments)) : nothing}
    ${errorPart(step)}
    ${resultPart(step)}
    ${nameLine}</dl>`;
}

/**
 * One entry in the list of a step's details.
 * @param {string} name
 * @param {unknown} content
 */
const part = (name, content) => html`<dt>${name}</dt><dd>${content}</dd>`;

/**
 * @param {Step} step
 * @param {(Span & {host?: string})[]} spans
 */
function attemptsPart(step, spans) {
  const items = spans.map(({ attempt, host, from, status }, i) => {
    const position = i + 1 + (step.attemptsOmitted ?? 0);
    const lasted = attempt.endedAt === undefined ? "" : duration(Math.max(0, attempt.endedAt - from));
    const epoch = attempt.epoch > 0 ? epochMark(attempt.epoch) : nothing;
    // An error is left out if the attempt before had the same one, or if the part "Error" shows it.
    const isNewError = attempt.error !== spans[i - 1]?.attempt.error && (i < spans.length - 1 || !step.error);
    return html`<li data-status=${status}>
      <span>${position}.</span> <span>${exactClock(from)}</span> <span>${lasted}</span>
      <b class="state">${statusOf({ ...step, status })}</b> <span class="host"
        title=${host ?? nothing}>${epoch} ${host}</span>
      ${attempt.error && isNewError ? html`<span class="why">${stripControls(attempt.error)}</span>` : nothing}</li>`;
  });
  return part(spans.length > 1 ? "Attempts" : "Attempt", html`<ol class="tries">${items}</ol>`);
}

/** @param {Step} step */
function modelPart({ usage = [], tokensIncomplete }) {
  if (usage.length === 0 && !tokensIncomplete) return nothing;
  const lines = usage.map(
    (u) =>
      html`<p><span class="name">${u?.model}</span> <span class="dim">${u?.provider}</span> ${tokensInWords([u])}</p>`,
  );
  const gap = html`<p class="warn">The tokens are incomplete: a call of this step has no final count.</p>`;
  return part("Model", html`${lines}${tokensIncomplete ? gap : nothing}`);
}

/** @param {Step} step */
function errorPart({ error, stack }) {
  if (error === undefined) return nothing;
  // A stack often repeats the message of its error.
  const text = stack?.includes(error) ? stack : [error, stack].filter(Boolean).join("\n\n");
  return part("Error", html`<pre tabindex="0">${stripControls(text)}</pre>`);
}

/** @param {Step} step */
function resultPart(step) {
  // The step of a model call has the model's reply in `answer`.
  if (step.answer) return replyPart(step.answer);
  if (step.result === undefined) return nothing;
  const fullBytes = step.resultBytes ?? 0;
  const isCut = fullBytes > new TextEncoder().encode(step.result ?? "").length;
  const cutNote = isCut ? html`<p class="cut">This is the beginning of ${bytes(fullBytes)}.</p>` : nothing;
  return part("Result", html`${output(step.result)}${cutNote}`);
}
