// The runs of a thread, as the thread view shows them: a table, and a line with their totals.
import { html, nothing } from "./libraries/lit-html/lit-html.js";
import { whoIs } from "./api/permissions.js";
import { relatives } from "./run/related-runs.js";
import { titleCell } from "./list-cells.js";
import { ago, count } from "./text/format.js";
import { incompleteTokens } from "./incomplete-tokens.js";
import { markedTokens } from "./token-counts.js";
import { status } from "./wait-status.js";

/** @import { Interrupt, Run, Summary } from "./types.d.ts" */

/**
 * @param {Run[]} runs
 * @param {Map<string, Summary | undefined> | undefined} summaries by the id of the run, once they are loaded
 * @param {Interrupt[]} undecided the thread's interrupts without a decision
 */
export function runTable(runs, summaries, undecided) {
  const rows = runs.map((run) => {
    // If the node has sent no count for the run, its undecided interrupts are counted here.
    const pendingInterrupts = run.pendingInterrupts ?? undecided.filter((entry) => entry.runId === run.runId).length;
    return runRow(run, summaries?.get(run.runId), pendingInterrupts);
  });
  return html`<table class="list" aria-label="Runs">
    <thead><tr><th scope="col">Run</th><th scope="col">Status</th><th scope="col">Last event</th></tr></thead>
    <tbody>${rows}</tbody></table>`;
}

/**
 * @param {Run} run
 * @param {Summary | undefined} summary
 * @param {number} pendingInterrupts
 */
function runRow(run, summary, pendingInterrupts) {
  const creator = run.createdBy ? html`<span class="below">created by ${whoIs(run.createdBy)}</span>` : nothing;
  const nameCell = titleCell(
    `/ui/runs/${encodeURIComponent(run.runId)}`,
    run.runId,
    summary,
    html`${relatives(run)}${creator}`,
  );
  return html`<tr data-run-id=${run.runId} data-status=${run.status}>
    ${nameCell}
    <td>${status({ ...run, pendingInterrupts })}</td><td>${ago(run.updatedAt)}</td></tr>`;
}

/**
 * Returns a text such as "3 runs · 5 tool calls · ". It ends with a separator, because a link follows it.
 * @param {(Summary | undefined)[]} summaries of all runs
 * @param {number} calls
 * @param {string} threadId
 */
export function totals(summaries, calls, threadId) {
  const isIncomplete = summaries.some((summary) => summary?.tokensIncomplete);
  const words = markedTokens(summaries, isIncomplete);
  const tokens = words ? html`${isIncomplete ? incompleteTokens(words, { threadId }) : words} · ` : nothing;
  return html`${count(summaries.length, "run")} · ${count(calls, "tool call")} · ${tokens}`;
}
