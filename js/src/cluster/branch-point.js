// Finds the run after which an edit begins a new branch. For example, a branch has these runs and messages:
//
//   r1: u1 a1      r2: u2 a2 u3 a3      r3: u4 a4
//
// The user edits u3, so the new branch keeps u1 a1 u2 a2. But a branch can begin only at the end of a run. So the
// branch point is r1, and u2 a2 are *missing* there: the input of the new run must repeat them.
import { readBranch } from "./thread-and-branch-reads.js";
/** @import { Branch, Nodes, Thread } from "../types.js" */

/**
 * @typedef {{ parentRunId: string } | typeof conversationStart} BranchPoint the options of `ask` that say where a new run
 *   attaches
 */

/** The branch point of an edit of the first message. Such a run replaces the earlier ones, so it is no job of its own. */
export const conversationStart = /** @type {const} */ ({ newBranch: true, independent: false });

/**
 * Returns the branch point of a run that continues a branch at its end.
 * @type {(branch: Branch) => BranchPoint}
 */
export const branchPointAfter = ({ runIds }) => ({ parentRunId: runIds[runIds.length - 1] });

/**
 * Returns the branch point of a run that keeps only the first messages of a branch, and the missing messages.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} branch can be a page, which has only the newest turns. All messages before the page are kept, too
 * @param {any[]} kept
 */
export async function branchPointFor(nodes, thread, branch, kept) {
  const { runIds, nextCursor: pageStart, messagesOmitted: countBeforePage } = branch;
  const found = await searchRuns(nodes, thread, branch, kept, pageStart);
  if (!pageStart || found.messagesOmitted === countBeforePage) return found;
  // Messages before the page are missing, too, as in an imported chat. Read them, and search the whole branch.
  const { messages } = await readBranch(nodes, thread, { runId: runIds.at(-1) });
  return searchRuns(nodes, thread, branch, [...messages.slice(0, countBeforePage), ...kept]);
}

/**
 * Makes a binary search for the newest run whose branch has only kept messages. Without one, the new branch begins
 * empty.
 * @param {Nodes} nodes
 * @param {Thread} thread
 * @param {Branch} branch
 * @param {any[]} kept
 * @param {string} [pageStart] a cursor. Only the messages from there on are read and compared. `messagesOmitted` of the
 *   result counts those before it, in the found run's branch
 */
async function searchRuns(nodes, thread, { runIds, messages: all }, kept, pageStart) {
  // Retention deletes old runs, so a branch can begin with tool results whose calls are gone. They count as kept, even
  // if `kept` lacks them. Otherwise no run would fit, and a branch that begins empty loses the conversation's summary.
  const orphans = all.slice(0, Math.max(0, all.indexOf(kept[0]))).filter(({ role }) => role === "tool");
  const keptAsJson = new Set([...orphans, ...kept].map((message) => JSON.stringify(message)));

  /** @type {{ point: BranchPoint, missing: any[], messagesOmitted?: number }} */
  let found = { point: conversationStart, missing: kept };
  // The last run cannot fit, because the edit drops its end. The run before it usually fits, so it is tried first.
  let low = 0;
  let high = runIds.length - 2;
  for (let i = high; low <= high; i = (low + high) >> 1) {
    const { messages, nextCursor, messagesOmitted } = await readBranch(nodes, thread, {
      runId: runIds[i],
      page: pageStart ? { turns: 1, from: pageStart } : undefined,
    });
    if (nextCursor !== pageStart) {
      // The response does not begin where it was asked to, so the run is older than the page.
      low = i + 1;
    } else if (messages.every((message) => keptAsJson.has(JSON.stringify(message)))) {
      // The run fits, but a newer one may fit, too.
      const ids = new Set(messages.map(({ id }) => id));
      found = {
        point: { parentRunId: runIds[i] },
        missing: kept.filter(({ id }) => !ids.has(id)),
        messagesOmitted,
      };
      low = i + 1;
    } else {
      high = i - 1;
    }
  }
  return found;
}
