// Finds threads by the metadata of their runs. Most applications put the user's id into each run, and not into the
// thread, so a filter on the metadata of threads alone would miss them.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { get } from "../api/request.js";
import { agentCell, titleCell } from "../list-cells.js";
import { ago } from "../text/format.js";

/** @import { Run } from "../types.d.ts" */

/** How many runs are read. */
const maxRuns = 500;

/** @param {URLSearchParams} query */
const metadataIn = (query) => new URLSearchParams([...query].filter(([name]) => name.startsWith("metadata.")));

/**
 * In a list of runs that is filtered by metadata, the link to the list of threads with the same metadata.
 * @param {URLSearchParams} query
 */
export const threadsLink = (query) =>
  metadataIn(query).size === 0
    ? nothing
    : html`<p class="filter"><a href="/ui/threads?${metadataIn(query)}">The threads of these runs</a></p>`;

/**
 * Returns the newest runs with the metadata that a list of threads asks for.
 * @param {URLSearchParams} query
 * @returns {Promise<Run[]>}
 */
export async function runsWithMetadata(query) {
  if (metadataIn(query).size === 0) return [];
  // In a list of threads, `prefix` is about thread ids. In a list of runs, that filter is called `threadPrefix`.
  const filters = [...query].map(([name, value]) => [name === "prefix" ? "threadPrefix" : name, value]);
  const runQuery = new URLSearchParams([...filters, ["summary", "true"], ["limit", String(maxRuns)]]);
  const { runs } = await get(`/v1/runs?${runQuery}`);
  return runs;
}

/**
 * Shows each thread by its newest run.
 * @param {Run[]} runs
 * @param {{threadId: string}[]} listed these are shown already
 */
export function threadsOf(runs, listed) {
  const seen = new Set(listed.map((t) => t.threadId));
  const newest = [];
  for (const run of runs) {
    if (seen.has(run.threadId)) continue;
    seen.add(run.threadId);
    newest.push(run);
  }
  if (newest.length === 0) return nothing;
  const limitRemark = runs.length === maxRuns ? `, among the newest ${maxRuns} such runs` : "";
  const rows = newest.map(
    (r) => html`<tr data-thread-id=${r.threadId}>
      ${titleCell(`/ui/threads/${encodeURIComponent(r.threadId)}`, r.threadId, r.summary)}${agentCell(r.agent)}<td>${ago(r.updatedAt)}</td></tr>`,
  );
  return html`<p class="dim">These threads have a run with this metadata${limitRemark}.</p>
    <table class="list" aria-label="Threads of the runs"><thead><tr><th scope="col">Thread</th><th
      scope="col">Agent</th><th scope="col">Last event</th></tr></thead>
    <tbody>${rows}</tbody></table>`;
}
