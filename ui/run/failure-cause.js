// Why a run has failed: the agent's exception with its stack.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { copyText } from "../copy-button.js";
import { bare } from "../text/markup.js";
import { count } from "../text/format.js";
import { headline, namer, tries } from "./steps.js";

/** @import { NamedCall } from "../types.d.ts" */
/** @import { Cause } from "./steps.js" */

/**
 * @param {Cause} found
 * @param {NamedCall[]} tools
 * @param {(name: string) => void} pick opens a step
 */
export function cause(found, tools, pick) {
  const { step, stack, outer } = found;
  return html`<section class="cause" aria-label="Cause">
    <header><h2 tabindex="0">${bare(headline(found))}</h2>
      ${
        step
          ? html`<button class="quiet" @click=${() => pick(step.name)}>in step <span class="name">${namer(tools)(step)}</span>${
              tries(step) > 1 ? `, after ${count(tries(step), "attempt")}` : ""
            }</button>`
          : nothing
      }
      <span class="space"></span>${copyText("Copy error", () => (stack?.includes(found.message) ? stack : [headline(found), stack].filter(Boolean).join("\n")))}</header>
    ${stack ? trace(stack.startsWith(`${headline(found)}\n`) ? stack.slice(headline(found).length + 1) : stack) : nothing}
    ${outer ? html`<details><summary>The stack of the agent</summary>${trace(outer)}</details>` : nothing}</section>`;
}

/**
 * A stack shows its innermost lines first, and more on a click. Python has these lines at the end.
 * @param {string} stack
 */
const trace = (stack) =>
  html`<div class="stack" tabindex="0" data-innermost=${stack.startsWith("Traceback") ? "last" : "first"}><pre>${bare(stack).trimEnd()}</pre></div>`;
