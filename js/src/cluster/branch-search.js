// An edit or a regenerated reply starts a new branch of a thread, and leaves the old one behind. This file searches all
// branches. It finds them by reading the branch of each run that no branch has contained so far.
import { fallback } from "../errors.js";
import { isQueuedOrSkipped, readBranch } from "./thread-and-branch-reads.js";
import { threadPath } from "./api-paths.js";
/** @import { Branch, Nodes, Thread } from "../types.js" */

/**
 * Returns the newest branch that passes a test.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {(branch: Branch) => boolean} test
 */
export async function findBranch(nodes, thread, newest, test) {
  if (test(newest)) return newest;
  for await (const other of otherBranches(nodes, thread, newest)) {
    if (test(other)) return other;
  }
  return undefined;
}

/**
 * Yields the branches that edits have left behind, the newest first.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} branch the one that the caller has already, which is not yielded
 */
export async function* otherBranches(nodes, thread, branch) {
  const seen = new Set(branch.runIds);
  let before = "";
  for (;;) {
    const { runs, nextCursor } = await nodes.json(
      threadPath(thread.threadId, `?messages=false&consistency=linearizable&limit=1000${before}`),
    );
    for (const run of runs) {
      if (seen.has(run.runId) || isQueuedOrSkipped(run)) continue;
      const other = await readBranch(nodes, thread, { runId: run.runId }).catch(fallback(undefined, "run_deleted"));
      if (!other) continue;
      for (const id of other.runIds) seen.add(id);
      yield other;
    }
    if (!nextCursor) return;
    before = `&before=${encodeURIComponent(nextCursor)}`;
  }
}
