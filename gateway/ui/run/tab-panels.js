// The tabs "Tools", "State" and "Run" of the run view. event-list.js and step-tree.js have the other tabs.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { json } from "../text/safe-html.js";
import { clock, count, counting, duration } from "../text/format.js";
import { resultLink } from "./calls-across-runs.js";
import { isRunning, statusText, took, tookNote } from "./tool-call.js";

/** @import { Run, ShownCall } from "../types.d.ts" */

/** How many tool calls are shown. */
const maxCalls = 100;

/**
 * @param {ShownCall[]} tools
 * @param {Run} run as it was at the shown offset
 * @param {string} find shows only calls with this text
 * @param {number} now the time of the shown moment
 */
export function toolsPanel(tools, run, find, now) {
  const wanted = find.toLowerCase();
  const found = tools.filter((t) =>
    `${t.name}\n${t.arguments}\n${statusText(t.shownStatus)}`.toLowerCase().includes(wanted),
  );
  if (found.length === 0)
    return html`<p
      class="empty">${wanted && tools.length > 0 ? "No tool call contains this." : "No tool was called."}</p>`;
  const visibleCalls = found.slice(-maxCalls).reverse();
  const longest = Math.max(1, ...visibleCalls.map((t) => took(t, run, now) ?? 0));
  /** @param {ShownCall} call */
  const callRow = (call) => {
    return html`<tr data-tool-call-id=${call.toolCallId} data-status=${call.shownStatus}>
      <td><a class="name" href=${momentAfter(call, run)} title="Show the run at this moment">${call.name}</a><span
        class="below">${call.arguments}</span>${resultLink(call, run.runId)}</td>
      <td class="status">${statusText(call.shownStatus)}</td>
      <td class="number">${durationWithBar(took(call, run, now), isRunning(call, run), longest)}<span
        class="below">${tookNote(call, run)}</span></td>
      <td class="number dim">${clock(call.startedAt)}</td></tr>`;
  };
  const limitNote =
    found.length > maxCalls
      ? html`<p
        class="dim">These are the newest ${maxCalls} of ${count(found.length, "call")}. Use Find to see others.</p>`
      : nothing;
  return html`<table class="tools" aria-label="Tool calls">
    <thead><tr><th scope="col">Tool</th><th scope="col">Status</th><th scope="col" class="number">Took</th><th
      scope="col" class="number">Began</th></tr></thead>
    <tbody>${repeat(visibleCalls, (call) => `${call.runId} ${call.toolCallId}`, callRow)}</tbody></table>
    ${limitNote}`;
}

/**
 * The address of the moment after the last event of a call. That event can be in another run.
 * @param {ShownCall} call
 * @param {Run} run
 */
function momentAfter(call, run) {
  const runId = call.resultRunId ?? call.runId ?? run.runId;
  const path = runId === run.runId ? "" : `/ui/runs/${encodeURIComponent(runId)}`;
  return `${path}?at=${(call.resultOffset ?? call.endedOffset ?? call.startedOffset) + 1}`;
}

/**
 * The duration of a call, with a bar that compares it with the longest one.
 * @param {number | undefined} ms
 * @param {boolean} running
 * @param {number} longest
 */
const durationWithBar = (ms, running, longest) =>
  ms === undefined
    ? "–"
    : html`${running ? counting(ms) : duration(ms)}
  <meter max=${longest} value=${ms} aria-hidden="true"></meter>`;

/**
 * Shows JSON that is only loaded when its tab is opened.
 * @param {string | undefined} text
 */
export const jsonPanel = (text) => (text === undefined ? html`<p class="empty">Loading…</p>` : json(text));

/** @param {{text: string | undefined, note?: string} | undefined} state */
export function statePanel(state) {
  const note = state?.note
    ? html`<p class="dim" role="note">${state.note} So this state can lack what earlier runs have set.</p>`
    : nothing;
  return html`${note}${jsonPanel(state?.text)}`;
}
