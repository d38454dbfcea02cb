// Implements `changes` and `sync`, which follow the cluster's feed of changes to runs with long polls.
import { fallback } from "../errors.js";
import { optionError } from "../options/value-checks.js";
import { pause } from "../platform/timers.js";
import { filterQuery } from "./run-filter.js";
import { rowsOf } from "./paginated-lists.js";
/** @import { Client, Nodes } from "../types.js" */
/** @import { ChangesOptions, SyncItem, SyncOptions } from "../../index.js" */

/** How long one request waits for a change. So it is also the time between two items of the kind `progress`. */
const waitMs = 5000;
/** The kinds of changes that `changes` yields only with the option `edits`. */
const editKinds = ["deleted", "purged", "updated", "threadUpdated"];

/**
 * Returns the offset of the next change.
 * @type {(nodes: Nodes, signal?: AbortSignal) => Promise<number>}
 */
const tailOf = async (nodes, signal) =>
  (await nodes.json("/v1/changes?from=tail&consistency=linearizable", { signal, patienceMs: Infinity })).tail;

/**
 * Returns the changes from an offset on, and where to continue.
 * @param {Nodes} nodes
 * @param {string} filter
 * @param {number | undefined} from
 * @param {AbortSignal} [signal]
 * @returns {Promise<{ changes: any[], next: number }>}
 */
async function poll(nodes, filter, from, signal) {
  // With `partial`, the node responds after `waitMs` even if it is still passing over changes that it does not return.
  let query = `waitMs=${waitMs}&partial=true`;
  if (filter) query += `&${filter}`;
  if (from !== undefined) query += `&from=${encodeURIComponent(from)}`;
  const page = await nodes.json(`/v1/changes?${query}`, { signal, patienceMs: Infinity, heldMs: waitMs, polls: true });
  if (page.next === from) await pause(50, signal); // a node that is stopping responds at once
  return page;
}

/**
 * Yields each change from an offset on once and in order, through any node. It does not end by itself.
 * @param {Client} log
 * @param {ChangesOptions & { edits?: boolean }} options
 */
export async function* changes(log, { from, prefix, threadPrefix, edits, signal }) {
  const { _nodes: nodes, _tenant: tenant } = log;
  const filter = prefix || threadPrefix ? String(filterQuery(log, { prefix, threadPrefix })) : "";
  let next = from === "tail" ? await tailOf(nodes, signal) : from;
  for (;;) {
    const page = await poll(nodes, filter, next, signal);
    for (const change of page.changes) {
      const isWanted = change.threadId.startsWith(tenant.prefix) && (edits || !editKinds.includes(change.change));
      if (isWanted) yield tenant.received(change);
    }
    next = page.next;
  }
}

/**
 * Lists the runs, and then follows their changes without a gap. It lists again if the cluster lacks the offset.
 * @param {Client} log
 * @param {SyncOptions} options
 * @returns {AsyncGenerator<SyncItem, void, void>}
 */
export async function* sync(log, { from, prefix, threadPrefix, signal }) {
  const { _nodes: nodes, _tenant: tenant } = log;
  let next = offsetOf(from);
  const filter = String(filterQuery(log, { prefix, threadPrefix }));
  for (;;) {
    // There is no saved offset, or the cluster no longer has it. Tell the caller to reset, and list all runs.
    if (next === undefined) {
      // The tail is read before the list, so that no change is lost between the two.
      next = await tailOf(nodes, signal);
      yield { change: "reset" };
      const query = new URLSearchParams(`${filter}&order=asc&limit=1000`);
      for await (const run of rowsOf(nodes, "runs", query, signal, Infinity)) {
        yield { ...tenant.received(run), change: "listed" };
      }
      yield { change: "synced", next };
    }
    const page = await poll(nodes, filter, next, signal).catch(
      fallback(undefined, "changes_gone", "offset_out_of_range"),
    );
    if (!page) {
      // The cluster lacks the changes at this offset, so the next round lists the runs again.
      next = undefined;
    } else if (page.changes.length === 0 && page.next > next) {
      // The node has only passed over changes that do not match. The caller can still save the new offset.
      next = page.next;
      yield { change: "progress", next };
    } else {
      for (const change of page.changes) {
        next = /** @type {number} */ (change.offset + 1);
        yield { ...tenant.received(change), next };
      }
    }
  }
}

/**
 * Returns the option `from` as a number. It also accepts a string or a BigInt, as which databases return large
 * integers.
 * @param {SyncOptions["from"]} from
 */
function offsetOf(from) {
  if (from === undefined || from === null) return undefined;
  if (!/^\d+$/.test(String(from))) throw optionError("the option from of sync", "a saved `next`", from);
  return Number(from);
}
