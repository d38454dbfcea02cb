// Finds out whether the runs of a thread were deleted. A frontend that still has the old chat must not bring it back.
import { hasCode } from "../errors.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { follow } from "./tail.js";
/** @import { Nodes, Thread } from "../types.js" */

/**
 * Returns the ordinal of a cursor's run: its number in the thread. Deleted runs keep their numbers.
 * @param {string} cursor
 */
export const ordinalOf = (cursor) => parseInt(cursor.replace(/^c/, ""));

/**
 * Reports whether somebody has deleted a thread, which may have begun again. A purge does not count, because an
 * app can keep its chats for longer than the cluster.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {AbortSignal} [signal]
 */
export async function wasDeleted(nodes, { threadId, cursor, runs }, signal) {
  if (ordinalOf(cursor) === 0) return false;
  // Read the first event after the start of the thread, or of its last run if no run is left.
  let ordinal = runs.length > 0 ? 0 : ordinalOf(cursor) - 1;
  for (;;) {
    const events = follow(nodes, threadId, {
      after: `c${ordinal}.1`,
      live: false,
      signal,
      query: conversationCacheOf(nodes).query,
    });
    try {
      const { value } = await events.next();
      if (!value) return runs.length === 0;
      return ordinalOf(value.cursor) > ordinal; // the node skips deleted runs
    } catch (error) {
      if (!hasCode(error, "thread_purged")) throw error;
      const lastGone = ordinalOf(error.problem?.next) - 1; // a deletion can have followed the purge
      if (lastGone <= ordinal) return false;
      ordinal = lastGone;
    } finally {
      await events.return();
    }
  }
}
