// Shows the details of a model step: the instructions, tools and settings that the model got, and its reply.
//
// Many steps of a run have the same instructions, so the API lists each set only once, in the table `told` of its
// response. The field `told` of a step is a key of that table.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { stripControls, output } from "../text/safe-html.js";

/** @import { ModelReply, Step, ModelInstructions } from "../types.d.ts" */

/**
 * Looks up what the model of a step was told.
 * @param {Step} step
 * @param {Record<string, ModelInstructions> | undefined} table the `told` of the response
 */
export const instructionsOf = ({ told }, table) =>
  told !== undefined && table && Object.hasOwn(table, told) ? table[told] : undefined;

/**
 * @param {Step} step
 * @param {ModelInstructions | undefined} given from instructionsOf
 */
export function instructionParts(step, given) {
  if (step.told === undefined) return nothing;
  if (!given)
    return html`<dt>Instructions</dt><dd><p class="cut">The node has left them out of this long run.</p></dd>`;
  const settings = Object.entries(given.settings ?? {});
  const instructions = given.instructions
    ? html`<pre class="prose" tabindex="0">${stripControls(given.instructions)}</pre>`
    : "none";
  const toolNames =
    given.tools.length > 0
      ? html`<dt>Tools</dt><dd data-tools><span class="name">${given.tools.join(", ")}</span></dd>`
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
