// The runs that are related to a run: its caller, its children, the run that it retries, and the run that has "taken"
// it. An agent at work can take the messages of a queued run of its thread, which ends the queued run.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { repeat } from "../libraries/lit-html/directives/repeat.js";
import { get, Problem } from "../api/request.js";
import { titleCell } from "../list-cells.js";
import { ago, briefId, count } from "../text/format.js";
import { either, status } from "../wait-status.js";

/** @import { Run } from "../types.d.ts" */

/** @typedef {{runs: Run[], nextCursor?: string}} Children the first ones */

/** How many children the run view shows. */
const maxChildren = 20;

/**
 * Reads the first children of a run.
 * @param {string} id
 * @returns {Promise<Children>}
 */
export async function childrenOf(id) {
  try {
    return await get(
      `/v1/runs?${new URLSearchParams({ callerRunId: id, order: "asc", summary: "true", limit: String(maxChildren) })}`,
    );
  } catch (e) {
    if (e instanceof Problem && e.status === 403) return { runs: [] }; // this user can see the run, but no lists
    throw e;
  }
}

/** @param {string} id */
const address = (id) => `/ui/runs/${encodeURIComponent(id)}`;

/**
 * Links to the caller of a run, to the run that it retries, and to the run that has taken it.
 * @param {Run} run
 */
export const relatives = ({ callerRunId, retryOf, takenBy }) => {
  const retryLink = retryOf
    ? html`<a class="thread" href=${address(retryOf)}
      title="The run that this one continues">retry of ${briefId(retryOf)}</a>`
    : nothing;
  const callerLink = callerRunId
    ? html`<a class="thread" href=${address(callerRunId)}
      title="The run that has called this one">called by ${briefId(callerRunId)}</a>`
    : nothing;
  const takerLink = takenBy
    ? html`<a class="thread" href=${address(takenBy)}
      title="The run that has taken the messages of this one">taken by ${briefId(takenBy)}</a>`
    : nothing;
  return html`${retryLink}${callerLink}${takerLink}`;
};

/** @param {Run} r */
const childRow = (r) => {
  const deferredMark = r.deferOn
    ? html` <small class="dim" title="Runs if its caller ends as ${either(r.deferOn)}">deferred</small>`
    : nothing;
  return html`<tr data-child-run-id=${r.runId} data-status=${r.status}>
      ${titleCell(address(r.runId), r.runId, r.summary)}<td>${status(r)}${deferredMark}</td><td>${ago(r.updatedAt)}</td></tr>`;
};

/**
 * @param {string} id the caller
 * @param {Children | undefined} children
 * @param {number} until the time as of which the view shows the run. Children that began later are left out
 * @param {boolean} live the view shows the present, so `until` does not apply
 */
export function childrenTable(id, children, until, live) {
  const runs = children?.runs.filter((r) => live || r.startedAt <= until) ?? [];
  const hasMore = children?.nextCursor && runs.length === maxChildren;
  if (runs.length === 0) return nothing;
  const heading = hasMore ? `The first ${maxChildren} child runs. Show all` : count(runs.length, "child run");
  return html`<section class="children" aria-label="Child runs">
    <h2><a href="/ui/runs?${new URLSearchParams({ callerRunId: id })}"
      title="List all children of this run">${heading}</a></h2>
    <table class="list"><thead><tr><th scope="col">Run</th><th scope="col">${live ? "Status" : "Status now"}</th><th
      scope="col">Last event</th></tr></thead>
    <tbody>${repeat(runs, (r) => r.runId, childRow)}</tbody></table></section>`;
}
