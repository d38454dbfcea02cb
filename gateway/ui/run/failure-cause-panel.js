// Why a run has failed: the agent's exception with its stack.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyText } from "../copy-button.js";
import { stripControls } from "../text/safe-html.js";
import { count } from "../text/format.js";
import { headline } from "./failure-cause.js";
import { stepNamer, withoutHashes } from "./step-names.js";
import { attemptCount } from "./step-attempts.js";

/** @import { NamedCall } from "../types.d.ts" */
/** @import { Cause } from "./failure-cause.js" */

/**
 * @param {Cause} found
 * @param {NamedCall[]} tools
 * @param {(name: string) => void} pick opens a step
 */
export function cause(found, tools, pick) {
  // If the exception came from a step, `stack` is that of the step, and `outer` that of the agent around it.
  const { stack, outer } = found;
  const title = headline(found);
  // The text to copy. A stack usually contains the message already.
  const fullText = () => (stack?.includes(found.message) ? stack : [title, stack].filter(Boolean).join("\n"));
  const stackWithoutTitle = stack?.startsWith(`${title}\n`) ? stack.slice(title.length + 1) : stack;
  return html`<section class="cause" aria-label="Cause">
    <header><h2 tabindex="0">${stripControls(title)}</h2>
      ${stepOf(found, tools, pick)}
      <span class="space"></span>${copyText("Copy error", fullText)}</header>
    ${stack ? trace(stackWithoutTitle ?? "") : nothing}
    ${outer ? html`<details><summary>The stack of the agent</summary>${trace(outer)}</details>` : nothing}</section>`;
}

/**
 * Names the step in which the exception was thrown, as a button that opens it.
 * @param {Cause} found
 * @param {NamedCall[]} tools
 * @param {(name: string) => void} pick
 */
function stepOf({ step: name, stepGuessed, failedStep: step }, tools, pick) {
  if (!name) return nothing;
  const where = stepGuessed ? "probably in step" : "in step";
  if (!step)
    return html`<span class="dim">${where} <span class="name">${stripControls(withoutHashes(name))}</span></span>`;
  const attempts = attemptCount(step) > 1 ? `, after ${count(attemptCount(step), "attempt")}` : "";
  return html`<button class="quiet" @click=${() => pick(name)}>${where} <span
    class="name">${stepNamer(tools)(step)}</span>${attempts}</button>`;
}

/**
 * Draws a stack in a small box that grows on a click. The box starts at the innermost frames, which JavaScript prints
 * first and Python last.
 * @param {string} stack
 */
const trace = (stack) =>
  html`<div class="stack" tabindex="0"
    data-innermost=${stack.startsWith("Traceback") ? "last" : "first"}><pre>${stripControls(stack).trimEnd()}</pre></div>`;
