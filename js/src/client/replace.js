// What an edit does to the runs and the interrupts that it replaces. `submit` and the adapter of the AI SDK share these rules.
import { readThread } from "../cluster/history.js";
import { fallback } from "../error.js";
/** @import { AskOptions, Branch, Client, Json, Thread } from "../types.js" */

/**
 * tryQueuedEdit sends the edit of a queued message in a form that a busy thread rejects. So a repeated key returns its run, and an
 * invalid request fails, before anything is cancelled. Otherwise it returns nothing, and the caller replaces the queued run.
 * @template T
 * @param {Thread} thread
 * @param {NonNullable<Thread["queued"]>[number]} waiting the run with the message
 * @param {Json} edited
 * @param {(messages: Json[], options: AskOptions) => Promise<T>} ask
 * @returns {Promise<T | undefined>}
 */
export function tryQueuedEdit({ runs, queued = [] }, waiting, edited, ask) {
  // If the queue has run empty meanwhile, the edit begins a branch at the place of that run.
  const parentRunId = waiting.parentRunId ?? (queued[queued.indexOf(waiting) - 1] ?? runs[0])?.runId;
  const place = parentRunId === waiting.runId ? { newBranch: true } : { parentRunId };
  const before = waiting.messages.slice(0, waiting.messages.findIndex(({ id }) => id === edited.id));
  return ask([...before, edited], { ...place, onBusy: "reject" }).catch(fallback(undefined, "thread_busy"));
}

/**
 * cancelAhead cancels the runs for which a queued run waits. It begins with the newest, so that none of them gets its turn meanwhile.
 * @param {Client} log
 * @param {{ runId: string, threadId: string }} run
 * @param {AbortSignal} [signal]
 */
export async function cancelAhead(log, { runId, threadId }, signal) {
  const { activeRun, queued = [] } = await readThread(log._nodes, log._tenant.inCluster(threadId), { signal });
  const at = queued.findIndex((run) => run.runId === log._tenant.inCluster(runId));
  if (at < 0) return;
  for (const run of [activeRun, ...queued.slice(0, at)].reverse()) {
    if (run && !run.cancelRequested) await log.cancel(run.runId, { signal });
  }
}

/** cancelsOf returns the `resume` that closes interrupts, so that nobody can approve a replaced call. @param {Branch["interrupts"]} interrupts */
export function cancelsOf(interrupts) {
  const open = interrupts.filter(({ status }) => status === "pending" || status === "expired");
  return open.length > 0 ? open.map(({ interruptId }) => ({ interruptId, status: "cancelled" })) : undefined;
}
