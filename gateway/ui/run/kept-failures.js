// The failed steps that a retry has not run again. They explain why it has failed with an old error.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { get, isTemporary, runPath } from "../api/request.js";
import { count } from "../text/format.js";
import { stripControls } from "../text/safe-html.js";
import { withoutHashes } from "./step-names.js";

/** @import { Drawn, StepNames } from "../types.d.ts" */

const raceWarning =
  "A step that has lost a race would then run again, too. If a fallback has done its work, a payment can happen twice.";

/**
 * Returns the kept failures of a retry. It returns null if there are none, or if the node cannot tell them any more.
 * @param {string} runId
 * @returns {Promise<StepNames | null>}
 */
export async function loadKeptFailures(runId) {
  try {
    const kept = await get(`${runPath(runId)}/kept-failures`);
    return kept.names.length + kept.omitted > 0 ? kept : null;
  } catch (e) {
    if (isTemporary(e)) throw e;
    return null;
  }
}

/**
 * @param {StepNames} kept
 * @param {Drawn} [button] tries them again
 */
export function keptFailuresPanel(kept, button) {
  const items = listed(kept).map((text) => html`<li>${text}</li>`);
  return html`<section class="kept" aria-label="Kept failures">
    <h2>This retry has kept ${count(kept.names.length + kept.omitted, "failure")} of an earlier run</h2>
    <p>These steps may have lost a race, or the agent may have handled their errors. So they did not run again, and the agent
      got their old errors.</p>
    ${items.length > 0 ? html`<ul tabindex="0">${items}</ul>` : nothing}
    ${button ? html`<p>${button} ${raceWarning}</p>` : nothing}</section>`;
}

/**
 * The text that the user must confirm before kept failures run again.
 * @param {StepNames} kept
 */
export const keptFailuresWarning = (kept) =>
  [
    "These steps run again, and so do those that have failed since then:",
    ...listed(kept).map((text) => `• ${text}`),
    `${raceWarning} Retry anyway?`,
  ].join("\n");

/**
 * A credential without `write` gets no names.
 * @param {StepNames} kept
 */
function listed({ names, omitted }) {
  const labels = names.map((name) => stripControls(withoutHashes(name)));
  return labels.length > 0 && omitted > 0 ? [...labels, `and ${omitted} more`] : labels;
}
