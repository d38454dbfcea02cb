// Loads what has become of the calls of interrupts. For that, the node computes the tool history of each thread. So the
// web UI asks only for entries that it shows, and asks again only when their thread has changed.
import { get } from "../api/request.js";
import { keyOf } from "./entry.js";
import { showsOutcome } from "./call-outcome-note.js";

/** @import { InterruptEntry } from "../types.d.ts" */

/** The node computes the tool history again for each page. */
const pageSize = 500;

/**
 * Returns the entries with `callOutcome` and `resultRunId`.
 * @param {InterruptEntry[]} entries
 * @param {InterruptEntry[]} current earlier results of this function whose thread has not changed since
 * @returns {Promise<InterruptEntry[]>}
 */
export async function withOutcomes(entries, current) {
  const known = new Map(current.map((entry) => [keyOf(entry), entry]));
  const lacking = entries.filter((entry) => showsOutcome(entry) && !known.has(keyOf(entry)));
  const listOf = (/** @type {InterruptEntry} */ { status, threadId }) => `${status} ${threadId}`;
  for (const list of new Set(lacking.map(listOf))) {
    const listed = await readListed(lacking.filter((entry) => listOf(entry) === list));
    for (const entry of listed) known.set(keyOf(entry), entry);
  }
  return entries.map((entry) => {
    const { callOutcome, resultRunId } = known.get(keyOf(entry)) ?? {};
    return { ...entry, callOutcome, resultRunId };
  });
}

/**
 * Reads the list of interrupts until it has had the wanted ones.
 * @param {InterruptEntry[]} wanted they have the same thread and status
 */
async function readListed(wanted) {
  const [{ threadId, status }] = wanted;
  const query = new URLSearchParams({ threadId, status, outcomes: "true", limit: String(pageSize) });
  const missing = new Set(wanted.map(keyOf));
  /** @type {InterruptEntry[]} */
  const found = [];
  for (;;) {
    const { interrupts, nextCursor } = await get(`/v1/interrupts?${query}`);
    for (const entry of interrupts) if (missing.delete(keyOf(entry))) found.push(entry);
    if (!nextCursor || missing.size === 0) return found;
    query.set("cursor", nextCursor);
  }
}
