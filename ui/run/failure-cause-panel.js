// Why a run has failed: the agent's exception with its stack.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyText } from "../copy-button.js";
import { stripControls } from "../text/safe-html.js";
import { count } from "../text/format.js";
import { headline } from "./find-failure-cause.js";
import { stepNamer } from "./step-names.js";
import { attemptCount } from "./step-attempts.js";

/** @import { NamedCall, Step } from "../types.d.ts" */
/** @import { Cause } from "./find-failure-cause.js" */

/**
 * @param {Cause} found
 * @param {NamedCall[]} tools
 * @param {(name: string) => void} pick opens a step
 */
export function cause(found, tools, pick) {
  // If the exception came from a step, `stack` is that of the step, and `outer` that of the agent around it.
  const { step, stack, outer } = found;
  const title = headline(found);
  // The text to copy. A stack usually contains the message already.
  const fullText = () => (stack?.includes(found.message) ? stack : [title, stack].filter(Boolean).join("\n"));
  const stackWithoutTitle = stack?.startsWith(`${title}\n`) ? stack.slice(title.length + 1) : stack;
  return html`<section class="cause" aria-label="Cause">
    <header><h2 tabindex="0">${stripControls(title)}</h2>
      ${step ? stepButton(step, tools, pick) : nothing}
      <span class="space"></span>${copyText("Copy error", fullText)}</header>
    ${stack ? trace(stackWithoutTitle ?? "") : nothing}
    ${outer ? html`<details><summary>The stack of the agent</summary>${trace(outer)}</details>` : nothing}</section>`;
}

/**
 * The button that opens the step in which the exception was thrown.
 * @param {Step} step
 * @param {NamedCall[]} tools
 * @param {(name: string) => void} pick
 */
function stepButton(step, tools, pick) {
  const name = stepNamer(tools)(step);
  const attempts = attemptCount(step) > 1 ? `, after ${count(attemptCount(step), "attempt")}` : "";
  return html`<button class="quiet" @click=${() => pick(step.name)}>in step <span
    class="name">${name}</span>${attempts}</button>`;
}

/**
 * Draws a stack in a small box that grows on a click. The box starts at the innermost frames, which JavaScript prints
 * first and Python last.
 * @param {string} stack
 */
const trace = (stack) =>
  html`<div class="stack" tabindex="0"
    data-innermost=${stack.startsWith("Traceback") ? "last" : "first"}><pre>${stripControls(stack).trimEnd()}</pre></div>`;
