// Reads the list of interrupts from GET /v1/interrupts, in an order that keeps the visible cards still.
import { getExact } from "../api/request.js";
import { withOutcomes } from "./call-outcome-loader.js";
import { isDecided } from "./resolved-list.js";
import { keyOf } from "./entry.js";

/** @import { InterruptEntry } from "../types.d.ts" */

/** @typedef {{entries: InterruptEntry[], more: boolean}} LoadedInterrupts `more`: the node has further ones */

/**
 * New interrupts can push visible cards out of the first page. A reload then reads this many more interrupts to find
 * those cards. This also limits the growth of the list.
 */
const lookAhead = 500;

/**
 * Reloads the list. Visible cards that still apply stay on top, and other interrupts follow. So no button moves when
 * a new interrupt arrives.
 * @param {string} path
 * @param {number} limit
 * @param {InterruptEntry[]} visible
 * @param {(threadId: string) => boolean} hasChanged whether a thread has changed since `visible` was read
 * @returns {Promise<LoadedInterrupts>}
 */
export async function readAgain(path, limit, visible, hasChanged) {
  // The first load shows what it reads. A reload also reads entries that it does not show, or whose outcomes it has.
  if (visible.length === 0) return read(`${path}&outcomes=true`, limit);
  const visibleKeys = visible.filter((entry) => !isDecided(entry)).map(keyOf);
  const newest = await read(path, limit);
  // The keys of the new list, in its order.
  const keys = new Set([...visibleKeys, ...newest.entries.map(keyOf)]);
  // A visible card that is not among the newest interrupts may be gone, or only pushed back. A longer read tells which.
  const all = newest.more && keys.size > newest.entries.length ? await read(path, limit + lookAhead) : newest;
  const byKey = new Map(all.entries.map((entry) => [keyOf(entry), entry]));
  // Cards that were not found again are dropped.
  const entries = [...keys].flatMap((key) => byKey.get(key) ?? []);
  const current = visible.filter((entry) => !hasChanged(entry.threadId));
  return { entries: await withOutcomes(entries, current), more: all.more || entries.length < byKey.size };
}

/**
 * Follows the cursors until there are enough interrupts. It returns all interrupts of a run or none, because they are
 * decided together.
 * @param {string} path
 * @param {number} limit
 */
async function read(path, limit) {
  /** @type {InterruptEntry[]} */
  const entries = [];
  let cursor = "";
  for (;;) {
    const cursorParameter = cursor && `&cursor=${encodeURIComponent(cursor)}`;
    const page = await getExact(`${path}&limit=${Math.min(limit, lookAhead)}${cursorParameter}`);
    entries.push(...page.interrupts);
    cursor = page.nextCursor;
    if (!cursor) return { entries, more: false };
    // The interrupts of the last run can continue on the next page, so that run is left out.
    const ofCompleteRuns = entries.filter((entry) => entry.runId !== entries.at(-1)?.runId);
    if (entries.length >= limit && ofCompleteRuns.length > 0) return { entries: ofCompleteRuns, more: true };
  }
}
