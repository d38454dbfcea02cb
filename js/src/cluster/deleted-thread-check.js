// Finds out whether the runs of a thread were deleted. A frontend that still has the old chat must not bring it back.
import { hasCode } from "../errors.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { follow } from "./tail.js";
/** @import { Nodes, Thread } from "../types.js" */

/**
 * Returns the ordinal of a cursor's run: its number in the thread, counted from 0. A cursor is a position in the events
 * of a thread: `c3.17` has the ordinal 3, and the offset 17 in that run. Deleted runs keep their numbers.
 * @param {string} cursor
 */
export const ordinalOf = (cursor) => parseInt(cursor.replace(/^c/, ""));

/**
 * Reports whether somebody has deleted a thread, which may have begun again. A purge, in which retention removes old
 * runs, does not count, because an app can keep its chats for longer than the cluster.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {AbortSignal} [signal]
 */
export async function wasDeleted(nodes, { threadId, cursor, runs }, signal) {
  // The thread has had no run yet.
  if (ordinalOf(cursor) === 0) return false;
  // A node skips deleted runs when it sends a thread's events. So read one event from inside the first run, or from
  // inside the last one if no run is left. If that event belongs to a later run, the run was deleted.
  let ordinal = runs.length > 0 ? 0 : ordinalOf(cursor) - 1;
  for (;;) {
    const events = follow(nodes, threadId, {
      after: `c${ordinal}.1`,
      live: false,
      signal,
      // This parameter leaves out the content of attachments, which is not needed here.
      query: conversationCacheOf(nodes).query,
    });
    try {
      const { value } = await events.next();
      // No event follows. If the thread has no runs either, they were deleted.
      if (!value) return runs.length === 0;
      return ordinalOf(value.cursor) > ordinal; // the node skips deleted runs
    } catch (error) {
      if (!hasCode(error, "thread_purged")) throw error;
      // Retention has purged this run, and `next` is the cursor at which the thread continues. Try again at the last
      // run before that cursor. If that is the run just tried, only a purge has removed runs.
      const lastGone = ordinalOf(error.problem?.next) - 1; // a deletion can have followed the purge
      if (lastGone <= ordinal) return false;
      ordinal = lastGone;
    } finally {
      await events.return();
    }
  }
}
