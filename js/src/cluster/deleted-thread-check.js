// Finds out whether somebody has deleted a thread, because a frontend that still has the old chat must not bring it
// back. A *purge*, in which retention removes old runs, does not count: an app can keep its chats for longer than the
// cluster.
//
// The runs of a thread have ordinals from 0 on, which are never reused. The check reads the thread's events from inside
// an old run. For example, a thread had the runs 0 to 2, and has the run 3 now. A read from inside run 0 gets:
//   - an event of run 0, if nothing was removed,
//   - an event of run 3, if the thread was deleted, because a node silently skips deleted runs,
//   - the error `thread_purged`, if run 0 was purged.
import { hasCode } from "../errors.js";
import { conversationCacheOf } from "./conversation-cache.js";
import { follow } from "./tail.js";
/** @import { Nodes, Thread } from "../types.js" */

/**
 * Returns the ordinal in a cursor. `c3.17` is the offset 17 in the run with the ordinal 3.
 * @param {string} cursor
 */
export const ordinalOf = (cursor) => parseInt(cursor.replace(/^c/, ""));

/**
 * Reports whether a thread was deleted, even if it has begun again.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {AbortSignal} [signal]
 */
export async function wasDeleted(nodes, { threadId, cursor, runs }, signal) {
  if (ordinalOf(cursor) === 0) return false; // the thread has had no run yet
  // Try the first run. If no run is left, try the last one that there was, which is just before the thread's cursor.
  let ordinal = runs.length > 0 ? 0 : ordinalOf(cursor) - 1;
  for (;;) {
    const events = follow(nodes, threadId, {
      after: `c${ordinal}.1`,
      live: false,
      signal,
      query: conversationCacheOf(nodes).query, // leaves out the content of attachments
    });
    try {
      const { value: first } = await events.next();
      // No event follows. If the thread has no runs either, they were deleted.
      if (!first) return runs.length === 0;
      return ordinalOf(first.cursor) > ordinal;
    } catch (error) {
      if (!hasCode(error, "thread_purged")) throw error;
      // A deletion can have followed the purge. So also try the last run that is gone, unless that was this one. `next`
      // is the cursor at which the thread continues.
      const lastGone = ordinalOf(error.problem?.next) - 1;
      if (lastGone <= ordinal) return false;
      ordinal = lastGone;
    } finally {
      await events.return();
    }
  }
}
