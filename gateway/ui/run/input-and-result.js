// Shows the input and the result of a job, which is a run without a conversation. A chat does not need this, because
// its transcript has both.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { getExact, runPath } from "../api/request.js";
import { output } from "../text/safe-html.js";

/** @import { Run } from "../types.d.ts" */

/** The fields of an input that other parts of the web UI show. */
const shownElsewhere = ["threadId", "runId", "parentRunId", "protocolVersion", "messages", "resume"];
/** What clients of AG-UI send with each message. A job can use these names for its own data. */
const chatFields = ["tools", "context", "state", "forwardedProps"];

/**
 * Reads the input of a run as JSON, without the fields of a chat. It is "" if nothing remains.
 * @param {Run} run
 */
export async function inputOf({ runId, firstRunId }) {
  // A retry uses the input of the run with which its chain of retries began, `firstRunId`.
  const { events } = await getExact(`${runPath(firstRunId ?? runId)}/events?from=0&limit=1`);
  const input = events[0]?.event.input ?? {};
  const isChat = input.messages?.length > 0 || input.resume?.length > 0;
  // If the input is no chat's, its `chatFields` stay, unless they are empty: [], {} or null.
  const isLeftOut = (/** @type {string} */ name) =>
    shownElsewhere.includes(name) ||
    (chatFields.includes(name) && (isChat || /^(\[\]|\{\}|null)$/.test(JSON.stringify(input[name]))));
  const jobFields = Object.entries(input).filter(([name]) => !isLeftOut(name));
  return jobFields.length > 0 ? JSON.stringify(Object.fromEntries(jobFields)) : "";
}

/**
 * Returns the result of a run as text. A child can also return a value that is not public. Without a result, that value
 * is shown. It comes with the steps, so only a user with the permission `write` gets it.
 * @param {unknown} result
 * @param {string | undefined} returned
 */
function resultText(result, returned) {
  if (result === undefined || result === null) return returned;
  return typeof result === "string" ? result : JSON.stringify(result);
}

/**
 * @param {string | undefined} input
 * @param {Run} run as it is now
 * @param {string | undefined} returned the JSON that the agent of a child has returned to its caller
 * @param {boolean} ended at the shown moment
 */
export function inputAndResult(input, { result }, returned, ended) {
  const resultJson = ended ? resultText(result, returned) : undefined;
  /**
   * @param {string} name
   * @param {string | undefined} text
   */
  const part = (name, text) =>
    text && text !== "null" ? html`<section aria-label=${name}><h2>${name}</h2>${output(text)}</section>` : nothing;
  return html`<div class="job">${part("Input", input)}${part("Result", resultJson)}</div>`;
}
