// With the option `fromTable`, an app keeps the UI messages of a chat as rows in its own database. The thread can lack
// some of them, for example after a turn through another route, or after retention has purged it. This file finds the
// rows to copy into the thread, and history-row-merge.js inserts them.
//
// In this example, u1 is a user message and a1 its reply:
//
//   table     u1 a1 u2 a2 u3 a3
//   thread    u1 a1       u3 a3
//   missing         u2 a2
import { otherBranches } from "../../cluster/branch-search.js";
import { wasDeleted } from "../../cluster/deleted-thread-check.js";
import { readBranch } from "../../cluster/thread-and-branch-reads.js";
import { summaryType } from "../../events.js";
import { replyIdOf } from "../replies/reply-identity.js";
import { toUIMessages, sourcedMessages } from "../messages/to-ui-messages.js";
/** @import { Branch, Nodes, Thread } from "../../types.js" */
/** @import { BranchRewrite } from "../requests/branch-rewrite.js" */

/**
 * Returns the rows that the thread lacks, by their ids. A row does not count as missing if it is queued, is covered by
 * the newest summary, or is on another branch, which an edit has left behind.
 *
 * If somebody has deleted the thread or its first run, no row counts as missing, so that the chat does not come back.
 * That check cannot notice a deletion that came after retention had purged all runs.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {BranchRewrite} rewrite of the current branch
 * @param {any[]} kept the logged messages that the request does not replace
 * @param {any[]} rows
 */
export async function missingRows(nodes, thread, rewrite, kept, rows) {
  const missing = rowsNotInBranchOrQueue(rows, rewrite.logged, kept, thread);
  // The other checks need requests, so they run only while rows remain.
  if (missing.size > 0) removeAll(missing, await summarizedRows(nodes, thread, rewrite, kept, rows));
  if (missing.size > 0 && (await wasDeleted(nodes, thread))) missing.clear();
  if (missing.size === 0) return missing;
  for await (const otherBranch of otherBranches(nodes, thread, rewrite.branch)) {
    removeAll(missing, toUIMessages(otherBranch));
    if (missing.size === 0) break;
  }
  return missing;
}

/**
 * @param {any[]} rows
 * @param {any[]} logged
 * @param {any[]} kept
 * @param {Thread} thread
 */
function rowsNotInBranchOrQueue(rows, logged, kept, thread) {
  const missing = new Map(rows.map((row) => [row?.id, row]));
  // A reply's id comes from the user message before it. If the rows begin with a reply, that row can have the fallback
  // id "first-answer" (`replyIdOf()`). If they begin in the middle of the chat, the log has it under its real id.
  const beginsInMiddle = kept.length > 0 && !missing.has(kept[0].id);
  if (beginsInMiddle) missing.delete(replyIdOf());
  removeAll(missing, logged);
  for (const run of thread.queued) removeAll(missing, toUIMessages(run.messages));
  return missing;
}

/**
 * @param {Map<string, any>} rowsById
 * @param {any[]} messages
 */
function removeAll(rowsById, messages) {
  for (const message of messages) rowsById.delete(message?.id);
}

/**
 * Returns the rows that the newest summary covers. Copying them would begin a new branch, which would lose the summary.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {BranchRewrite} rewrite
 * @param {any[]} kept
 * @param {any[]} rows
 */
async function summarizedRows(nodes, thread, rewrite, kept, rows) {
  const { branch } = rewrite;
  if (!branch.messages.some(({ activityType }) => activityType === summaryType)) return [];
  // If the request edits a message, the chat continues on a new branch, without the summaries of the replaced runs.
  // `branchPoint` names the last run that stays. It is undefined if nothing is replaced.
  const { branchPoint } = await rewrite.to(kept);
  const replacesAllRuns = branchPoint && "newBranch" in branchPoint;
  if (replacesAllRuns) return [];
  // The branch can have several summaries, and some may be mere copies that an edit has made. Only the one that a model
  // would get applies, so read the branch in that form.
  const forModel = await readBranch(nodes, thread, { runId: branchPoint?.parentRunId, summarized: true });
  const summary = forModel.messages.find(({ metadata }) => metadata?.[summaryType]);
  if (!summary) return [];
  // The full branch has the summary as a message with the same id. Its `content.before` is the id of the first message
  // that the summary does not cover.
  const { before: cutId } = /** @type {any} */ (branch.messages.find(({ id }) => id === summary.id))?.content ?? {};
  return rowsBeforeCut(rows, branch, cutId);
}

/**
 * Returns the rows before the cut of a summary, which is the first message that the summary does not replace. If that
 * message is purged, the cut is the start of the branch.
 *
 * For example, the branch is u2 a2 u3 a3, the cut is u3, and the rows are u1 a1 u2 a2 u3 a3. The result is u1 a1 u2 a2.
 * @param {any[]} rows
 * @param {Branch} branch
 * @param {string} cutId the id of an AG-UI message. Rows have the ids of UI messages, which consist of several of those
 */
function rowsBeforeCut(rows, branch, cutId) {
  const sourcesByMessage = sourcedMessages(branch);
  const ids = [...sourcesByMessage.keys()].map(({ id }) => id);
  const foundAt = [...sourcesByMessage.values()].findIndex((sources) => sources.some(({ id }) => id === cutId));
  const cut = Math.max(0, foundAt);
  const olderIds = new Set(ids.slice(0, cut));
  const newerIds = new Set(ids.slice(cut));

  const firstNewer = rows.findIndex((row) => newerIds.has(row?.id));
  if (firstNewer >= 0) return rows.slice(0, firstNewer);
  const lastOlder = rows.findLastIndex((row) => olderIds.has(row?.id));
  return rows.slice(0, lastOlder + 1);
}
