// If a user edits a message, the runs that came after it are obsolete, and so are their open interrupts. This file
// cancels them, for `submit` and for the adapter of the AI SDK.
import { conversationStart } from "../cluster/branch-point.js";
import { readThread } from "../cluster/thread-and-branch-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { fallback } from "../errors.js";
/** @import { Queued } from "../conversation/posted-messages-plan.js" */
/** @import { AskOptions, Branch, Client, Thread } from "../types.js" */

/**
 * Handles the edit of a message that is still queued. It cancels the queued runs that the edit replaces, and resolves
 * with undefined. The caller must then plan again.
 *
 * An invalid request must not cancel any run, and neither must a retry whose run exists already. So this first sends
 * the edit as a trial, with `onBusy: "reject"`. Usually that fails with `thread_busy`, and the runs are cancelled. If
 * it returns a run instead, this cancels nothing, and resolves with the run's id.
 * @param {Thread} thread
 * @param {Queued[]} replaced
 * @param {{ ask: (options: AskOptions) => Promise<string>, cancel: (runId: string) => Promise<unknown> }} requests
 */
export async function cancelReplacedInQueue({ runs, queued }, replaced, { ask, cancel }) {
  // The trial succeeds if the queue has run empty meanwhile. The edit must then take the position of the first replaced
  // run, so it gets the same parent: the one that this run names, or else the run ahead of it in the queue. Ahead of
  // the whole queue is the thread's newest run, `runs[0]`.
  const [first] = replaced;
  const parentRunId = first.parentRunId ?? (queued[queued.indexOf(first) - 1] ?? runs[0])?.runId;
  // A run that was created with `newBranch` is its own parent.
  const branchPoint = parentRunId === first.runId ? conversationStart : { parentRunId };
  const createdRunId = await ask({ ...branchPoint, onBusy: "reject" }).catch(fallback(undefined, "thread_busy"));
  if (createdRunId) return createdRunId;
  // The newest run is cancelled first, so that none of them can start meanwhile.
  for (const { runId } of [...replaced].reverse()) await cancel(runId);
  return undefined;
}

/**
 * If a run is an edit that waits in the queue, cancels the runs between its parent and itself, the newest first. For
 * any other run, it does nothing.
 *
 * For example, r1 is running, and the queue has r2, r3 and the edit. If the edit's parent is r1, this cancels r3 and
 * r2. If its parent is the run before r1, this cancels r1, too.
 *
 * Creating the edit with `onBusy: "interrupt"` is not enough, for two reasons. A frontend's ticket (its short-lived
 * credential) can force `enqueue` instead. And the interrupts that the cancelled runs have resumed would open again.
 * @param {Client} log
 * @param {{ runId: string, threadId: string }} run
 * @param {AbortSignal} [signal]
 */
export async function cancelRunsBeforeEdit(log, { runId, threadId }, signal) {
  const { activeRun, queued } = await readThread(log._nodes, log._tenant.inCluster(threadId), { signal });
  const edit = queued.find((run) => run.runId === log._tenant.inCluster(runId));
  if (!edit?.parentRunId) return;
  // With `questions: true`, a cancel also keeps the run's interrupts closed. That is wrong for a child run (one with a
  // `callerRunId`): its interrupt must open again, or its call cannot continue in the edit.
  const json = activeRun?.callerRunId ? {} : { questions: true };
  for (const run of [activeRun, ...queued.slice(0, queued.indexOf(edit))].reverse()) {
    if (!run || run.runId === edit.parentRunId) return;
    await log._nodes
      .json(runPath(run.runId, "/cancel"), { method: "POST", json, signal })
      .catch(fallback(null, "run_ended"));
  }
}

/**
 * Returns the `resume` of a run's input that cancels all open interrupts, or undefined if none is open.
 * @param {Branch["interrupts"]} interrupts
 */
export function cancellingResume(interrupts) {
  const open = interrupts.filter(({ status }) => status === "pending" || status === "expired");
  return open.length > 0 ? open.map(({ interruptId }) => ({ interruptId, status: "cancelled" })) : undefined;
}
