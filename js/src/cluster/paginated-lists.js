// Reads paginated lists, such as those of runs and threads, as async iterators.
import { filterQuery } from "./run-filter.js";
/** @import { Client, Nodes } from "../types.js" */

/**
 * Yields the rows of all pages. It reads a page when the caller needs it.
 * @param {Nodes} nodes
 * @param {string} kind names the route, and the field of its response that has the rows
 * @param {URLSearchParams} query
 * @param {AbortSignal} [signal]
 * @param {number} [patienceMs]
 */
export async function* rowsOf(nodes, kind, query, signal, patienceMs) {
  for (;;) {
    const { [kind]: rows, nextCursor } = await nodes.json(`/v1/${kind}?${query}`, { signal, patienceMs });
    yield* rows;
    if (!nextCursor) return;
    query.set("cursor", nextCursor);
  }
}

/**
 * Yields the rows that match a filter. With a tenant, their ids lose its prefix: "acme:x" in the cluster is
 * "x" in the program. `tenant.received` converts the ids of a row, and `tenant.inProgram` a single id.
 * @param {Client} log
 * @param {"runs" | "threads" | "interrupts" | "schedules"} kind
 * @param {any} [options]
 * @param {Record<string, string>} [more] parameters that only this kind has
 */
export async function* list(log, kind, { summary, minDurationMs, ...filter } = {}, more = {}) {
  const { _nodes: nodes, _tenant: tenant } = log;
  const query = filterQuery(log, filter, { summary, minDurationMs, ...more });
  for await (const row of rowsOf(nodes, kind, query, filter.signal)) {
    yield {
      ...tenant.received(row),
      ...(row.activeRuns && { activeRuns: row.activeRuns.map((/** @type {string} */ id) => tenant.inProgram(id)) }),
    };
  }
}
