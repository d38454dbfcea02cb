// Searches the branches of a thread, and finds where a new branch begins. An edit or a regenerated reply starts a new
// branch. All ids are as the cluster stores them, with the prefix of the tenant.
import { fallback } from "../errors.js";
import { readBranch } from "./thread-and-branch-reads.js";
import { threadPath } from "./api-paths.js";
/** @import { Branch, Nodes, Thread } from "../types.js" */

/**
 * @typedef {{ parentRunId: string } | { newBranch: true }} BranchPoint the options of `ask` that say where a new run
 *   attaches
 */

/**
 * Returns the branch point of a run that continues a branch at its end.
 * @type {(branch: Branch) => BranchPoint}
 */
export const branchPointAfter = ({ runIds }) => ({ parentRunId: runIds[runIds.length - 1] });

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
    for (const { runId, skipped, wait } of runs) {
      // A run of a known branch gives nothing new. A skipped or queued run has no branch.
      if (seen.has(runId) || skipped || wait?.for === "thread") continue;
      const other = await readBranch(nodes, thread, { runId }).catch(fallback(undefined, "run_deleted"));
      if (!other) continue;
      for (const id of other.runIds) seen.add(id);
      yield other;
    }
    if (!nextCursor) return;
    before = `&before=${encodeURIComponent(nextCursor)}`;
  }
}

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
 * Returns the branch point of a run that keeps only the first messages of a branch. A branch point is the end of a run,
 * so it can lack some of these messages. They are returned, too, and the input of the new run must repeat them.
 *
 * `branch` can be a *page*, which has only the newest turns. Its `nextCursor` then says where the page begins, and
 * `messagesOmitted` counts the older messages before it. The new branch keeps those, too.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} branch
 * @param {any[]} kept the messages that the new branch keeps
 */
export async function branchPointFor(nodes, thread, branch, kept) {
  const { runIds, nextCursor, messagesOmitted } = branch;
  const found = await lastRunWithin(nodes, thread, branch, kept, nextCursor);
  // Usually the found run's branch has all older messages (`found.older` is their number), so the page is enough.
  // Otherwise the new run must repeat some, as in an imported chat. Then read them, and search again without a page.
  if (!nextCursor || found.older === messagesOmitted) return found;
  const { messages } = await readBranch(nodes, thread, { runId: runIds.at(-1) });
  return lastRunWithin(nodes, thread, branch, [...messages.slice(0, messagesOmitted), ...kept]);
}

/**
 * Returns the branch point after the newest run whose messages are all among `kept`, and the kept messages that are
 * `missing` there. Without such a run, the branch point is a new, empty branch.
 *
 * It is a binary search over the runs. The last run is no candidate, because the new branch leaves out the end of the
 * old one. The search begins at the run before it, which is the usual result.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} branch
 * @param {any[]} kept
 * @param {string} [from] for a page, the cursor at which it begins. Only the messages from there on are compared. In
 *   the result, `older` is the number of messages that the found run's branch has before that cursor
 */
async function lastRunWithin(nodes, thread, branch, kept, from) {
  const { runIds, messages: all } = branch;
  // Retention deletes old runs, so a branch can begin with tool results whose calls are gone. These `orphans` count as
  // kept, even if `kept` lacks them. Otherwise no run would fit. The new branch would then begin empty and repeat all
  // messages, which loses a summary of the conversation.
  const beforeKept = all.slice(0, Math.max(0, all.indexOf(kept[0])));
  const orphans = beforeKept.filter(({ role }) => role === "tool");
  const keptAsJson = new Set([...orphans, ...kept].map((message) => JSON.stringify(message)));
  /** @type {{ point: BranchPoint, missing: any[], older?: number }} */
  let found = { point: { newBranch: true }, missing: kept };
  let low = 0;
  let high = runIds.length - 2;
  for (let i = high; low <= high; i = (low + high) >> 1) {
    const { messages, nextCursor, messagesOmitted } = await readBranch(nodes, thread, {
      runId: runIds[i],
      page: from ? { turns: 1, from } : undefined,
    });
    // For a page, the response begins at `from`, and its `nextCursor` equals `from`. If it does not, the run is older
    // than the page. Without a page, both values are undefined, so the first case never applies.
    if (nextCursor !== from) {
      low = i + 1; // the run is older than the page, so try newer ones
    } else if (messages.every((message) => keptAsJson.has(JSON.stringify(message)))) {
      // The run has only kept messages, so it is a candidate. A newer run may be a better one.
      const ids = new Set(messages.map(({ id }) => id));
      found = {
        point: { parentRunId: runIds[i] },
        missing: kept.filter(({ id }) => !ids.has(id)),
        older: messagesOmitted,
      };
      low = i + 1;
    } else {
      high = i - 1;
    }
  }
  return found;
}
