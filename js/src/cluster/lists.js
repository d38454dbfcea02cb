// Lists that follow their cursors, and the changes of runs.
import { pause } from "../platform/pause.js";
import { filterQuery } from "./filter.js";
/** @import { Client, Nodes } from "../types.js" */

/** How long one request waits for a change. Proxies often end a request after 30 s. */
const waitMs = 5000;

/**
 * rowsOf yields the rows of all pages. It reads a page when the caller needs it.
 * @param {Nodes} nodes
 * @param {string} kind
 * @param {URLSearchParams} query
 * @param {AbortSignal} [signal]
 */
export async function* rowsOf(nodes, kind, query, signal) {
  for (;;) {
    const { [kind]: rows, nextCursor } = await nodes.json(`/v1/${kind}?${query}`, { signal });
    yield* rows;
    if (!nextCursor) return;
    query.set("cursor", nextCursor);
  }
}

/**
 * list yields the rows that match a filter, with the ids of the program.
 * @param {Client} log
 * @param {"runs" | "threads" | "interrupts" | "schedules"} kind
 * @param {any} [options]
 */
export async function* list(log, kind, { summary, ...filter } = {}) {
  const { _nodes: nodes, _tenant: tenant } = log;
  const query = await filterQuery(log, filter, { summary }, ["agent", "since", "until"]);
  for await (const row of rowsOf(nodes, kind, query, filter.signal)) {
    yield { ...tenant.received(row), ...(row.activeRuns && { activeRuns: row.activeRuns.map((/** @type {string} */ id) => tenant.inProgram(id)) }) };
  }
}

/**
 * changes yields each change from an offset on once and in order, through any node. It does not end by itself.
 * @param {Client} log
 * @param {{ from?: number | "tail", signal?: AbortSignal }} [options]
 */
export async function* changes({ _nodes: nodes, _tenant: tenant }, { from, signal } = {}) {
  const read = (/** @type {string} */ query) => nodes.json(`/v1/changes?${query}`, { signal, patienceMs: Infinity, heldMs: waitMs, polls: true });
  if (from === "tail") from = (await read("from=tail&consistency=linearizable")).tail;
  for (;;) {
    const page = await read(`waitMs=${waitMs}${from === undefined ? "" : `&from=${encodeURIComponent(from)}`}`);
    for (const change of page.changes) {
      from = change.offset + 1;
      if (change.threadId.startsWith(tenant.prefix)) yield tenant.received(change);
    }
    if (page.changes.length > 0) continue;
    from = Math.max(Number(from ?? 0), page.tail); // the node has left out the changes that the credential may not see
    await pause(50, signal); // a node that stops answers at once
  }
}
