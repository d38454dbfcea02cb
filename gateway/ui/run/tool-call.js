// A tool call: its name, its arguments, how long it took, and its result.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { outcomeOfUnlisted } from "../interrupts/call-status.js";
import { output, stripControls } from "../text/safe-html.js";
import { counting, duration } from "../text/format.js";
import { hasLostHost } from "../wait-status.js";
import { importOf } from "./imported-times.js";
import { contentText } from "../text/message-content.js";

/** @import { Call, CallStatus, Message, Run } from "../types.d.ts" */

/**
 * Reports whether a call runs at the shown moment.
 * @param {Call | undefined} call
 * @param {Run} run
 */
export const isRunning = (call, run) =>
  !run.ended && !hasLostHost(run) && (call?.status === "called" || call?.status === "streaming");

/**
 * How long the step of a call has run. Without a step, it is the time until the result, or until the shown moment for a
 * call that runs. undefined: nobody knows it.
 * @param {Call} call
 * @param {Run} run
 * @param {number} now
 */
export function took(call, run, now) {
  // For the call of an earlier run, the time until the result is mostly the wait for a person.
  if (call.tookMs !== undefined || call.runId) return call.tookMs;
  // An imported run was written to the log all at once, so only the timestamps in its events give the duration.
  if (importOf(run)) return call.recordedMs;
  return call.resultAt || isRunning(call, run) ? Math.max(0, (call.resultAt ?? now) - call.startedAt) : undefined;
}

/**
 * Says so if `took` is the time until the result, which can include the wait for other tools.
 * @param {Call} call
 * @param {Run} run
 */
export const tookNote = (call, run) =>
  call.tookMs === undefined && !isRunning(call, run) && took(call, run, 0) !== undefined ? "until the result" : "";

/**
 * The beginning of a text, in one line.
 * @param {string} text
 */
function brief(text) {
  const line = stripControls(text.slice(0, 400)).replace(/\s+/g, " ").trim();
  return line.length > 160 ? line.slice(0, 160) + "…" : line;
}

/**
 * The statuses whose label is not their name.
 * @type {Partial<Record<CallStatus, string>>}
 */
const labels = { waiting: "waits for approval", closed: "interrupt closed", open: "without a result" };

/** @param {CallStatus} status */
export const statusText = (status) => labels[status] ?? status;

/** @param {CallStatus} status */
function label(status) {
  if (status === "succeeded") return nothing;
  let colour = "warn";
  if (["interrupted", "failed", "denied"].includes(status)) colour = "bad";
  else if (status === "closed") colour = "";
  return html` <b class=${colour}>${statusText(status)}</b>`;
}

/**
 * @param {{id: string, function: {name: string, arguments: string}}} call as the message has it
 * @param {Call | undefined} historyEntry as the history of tool calls has it
 * @param {Message | undefined} result
 * @param {Run} run
 * @param {number} now
 * @param {CallStatus} [status] absent if no tool history has the call
 */
export function toolCall(call, historyEntry, result, run, now, status = outcomeOfUnlisted(result)) {
  const args = call.function.arguments ?? "";
  const isActive = status === "running" && isRunning(historyEntry, run);
  const ms = historyEntry && took(historyEntry, run, now);
  const text = result ? contentText(result.content) : "";
  const tookText = historyEntry && ms !== undefined ? `${duration(ms)} ${tookNote(historyEntry, run)}`.trim() : "";
  const timing = isActive ? runningLabel(ms) : html`${tookText}${label(status)}`;
  return html`<details class="tool" data-tool-call-id=${call.id} data-status=${status}
    ?open=${isActive}>
    <summary><span class="name">${call.function.name}</span> <span class="arguments">${brief(args)}</span>
      <span class="took">${timing}</span>
      ${result ? html`<span class="result">${brief(text) || "(empty)"}</span>` : nothing}</summary>
    ${args ? output(args) : nothing}
    ${result ? html`<div class="output" data-result-id=${result.id}>${output(text)}</div>` : nothing}</details>`;
}

/** @param {number | undefined} ms how long the call has been running, if that is known */
const runningLabel = (ms) => html`<b class="warn">running${ms === undefined ? "" : ` for ${counting(ms)}`}</b>`;
