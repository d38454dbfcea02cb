// Shows the details of a model step: the instructions, tools and settings that the model got, and its reply.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { stripControls, output } from "../text/markup.js";

/** @import { ModelReply, Step, ModelInstructions } from "../types.d.ts" */

/**
 * @param {Step} step
 * @param {Record<string, ModelInstructions> | undefined} all of its run
 */
export const instructionsOf = ({ told }, all) =>
  told !== undefined && all && Object.hasOwn(all, told) ? all[told] : undefined;

/**
 * @param {Step} step
 * @param {ModelInstructions | undefined} told
 */
export function instructionParts(step, told) {
  if (step.told === undefined) return nothing;
  if (!told) return html`<dt>Instructions</dt><dd><p class="cut">The node has left them out of this long run.</p></dd>`;
  const settings = Object.entries(told.settings ?? {});
  const instructions = told.instructions
    ? html`<pre class="prose" tabindex="0">${stripControls(told.instructions)}</pre>`
    : "none";
  const toolNames =
    told.tools.length > 0
      ? html`<dt>Tools</dt><dd data-tools><span class="name">${told.tools.join(", ")}</span></dd>`
      : nothing;
  const settingLines = settings.map(
    ([name, value]) => html`<p><span class="dim">${name}</span> <code>${JSON.stringify(value)}</code></p>`,
  );
  return html`<dt>Instructions</dt><dd data-instructions>${instructions}</dd>
    ${toolNames}
    ${settings.length > 0 ? html`<dt>Settings</dt><dd data-settings>${settingLines}</dd>` : nothing}`;
}

/** @param {ModelReply} reply */
export function replyPart({ text, calls = [] }) {
  const replyText = text ? html`<pre class="prose" tabindex="0">${stripControls(text)}</pre>` : nothing;
  const callLines = calls.map(
    (c) => html`<p>calls <span class="name">${c.name}</span></p>${c.arguments ? output(c.arguments) : nothing}`,
  );
  return html`<dt>Reply</dt><dd data-answer>${replyText}
  ${callLines}</dd>`;
}

/**
 * A reply in one line.
 * @param {ModelReply} reply
 */
export const replyLine = ({ text, calls = [] }) =>
  [text, ...calls.map((c) => `→ ${c.name} ${c.arguments}`)].filter(Boolean).join(" ");
