// A frontend posts its whole list of messages, and that list can belong to an older branch of the thread. This file
// reads the branches that `planOf` (posted-messages-plan.js) needs to find where the new message belongs.
//
// A list ends with the messages that the user is `sending`. The last turn before those is called its *end*. For
// example, a tab shows the turns A B C, and another tab replaces B and C with X. The first tab then removes C, and
// posts A B with a new message. So the end is B. The list is compared with up to three branches:
//
//   `newest`    the branch of the thread's newest run: A X. The caller has read it already
//   `shown`     the branch of the last run that this tab has received (`shownRunId`): A B C
//   `followed`  the newest branch that has the end. It is not searched for here, because `shown` has B
import { findBranch } from "../cluster/branch-search.js";
import { isQueuedOrSkipped, readBranch } from "../cluster/thread-and-branch-reads.js";
import { readRun } from "../cluster/api-paths.js";
import { hasMessage } from "../conversation/turns.js";
import { queuedIn } from "../conversation/posted-queue-edits.js";
import { fallback } from "../errors.js";
/** @import { List, Rules, Version } from "../conversation/posted-messages-plan.js" */
/** @import { PlanInputs } from "./posted-messages-plan-reads.js" */
/** @import { Branch, Nodes, Thread } from "../types.js" */

/**
 * Returns `shown` and `followed`, as far as they exist and are needed. `removesTurns` says whether the turns after the
 * end of the list (C) are removed "always", or at most if this frontend has received them.
 * @template {Version} V
 * @param {Nodes} nodes
 * @param {List} list
 * @param {Rules} rules
 * @param {PlanInputs<V>} inputs
 * @param {V} newest
 * @returns {Promise<{ shown?: V, followed?: V }>}
 */
export async function readVersions(
  nodes,
  { sending, shownRunId, endIn },
  { removesTurns },
  { thread, convert },
  newest,
) {
  const versionOf = (/** @type {Branch | undefined} */ branch) => {
    if (branch === newest.branch) return newest;
    return branch && convert(branch);
  };
  // `endIn` returns the index after the list's end in some messages, or undefined if they lack that turn.
  const hasEnd = (/** @type {V | undefined} */ version) => version !== undefined && endIn(version.logged) !== undefined;
  const findVersionWithEnd = async () =>
    versionOf(await findBranch(nodes, thread, newest.branch, (branch) => hasEnd(versionOf(branch))));

  // With "always", the new message follows the end of the list, so `shown` does not matter.
  if (removesTurns === "always") {
    // If that end still waits in the queue, no branch has it. `convert` takes only branches, so the queue is wrapped in
    // one.
    const endsInQueue = !hasEnd(newest) && hasEnd(convert({ messages: queuedIn(thread), interrupts: [], runIds: [] }));
    return endsInQueue ? {} : { followed: await findVersionWithEnd() };
  }

  // If the newest branch has the last message, its id tells where the edit is, and no other branch is needed.
  if (!shownRunId || hasMessage(newest.logged, sending.at(-1)?.id)) return {};

  // If the frontend's last run was deleted, the newest branch counts as shown, so that the user can still remove turns.
  // But not if the user sends several messages, because the first of them may be that of the deleted run.
  const branchIfDeleted = sending.length === 1 ? newest.branch : undefined;
  const branch = await readShownBranch(nodes, thread, newest.branch, shownRunId).catch(
    fallback(branchIfDeleted, "run_not_found", "run_deleted"),
  );
  const shown = versionOf(branch);
  return { shown, followed: shown && !hasEnd(shown) ? await findVersionWithEnd() : undefined };
}

/**
 * Returns the branch that counts as shown to a frontend whose last run is `runId`, if there is one.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} newest
 * @param {string} runId
 */
async function readShownBranch(nodes, thread, newest, runId) {
  if (runId === thread.runs[0]?.runId) return newest;
  const run = thread.queued.find((run) => run.runId === runId) ?? (await readRun(nodes, runId));
  if (run.threadId !== thread.threadId) return undefined;
  // Such a run has no branch. If it names a parent, it is an edit that has not taken effect. The newest branch then
  // counts as shown, so that this list removes the same turns from it.
  if (isQueuedOrSkipped(run)) return run.parentRunId ? newest : undefined;
  return readBranch(nodes, thread, { runId });
}
