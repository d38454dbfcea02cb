// What an edit does to the runs and the interrupts that it replaces. `submit` and the adapter of the AI SDK share these rules.
import { readThread } from "../cluster/history.js";
import { changesLevel } from "../cluster/level.js";
import { runPath } from "../cluster/nodes.js";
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
 * cancelBehind removes the messages that follow a queued run. It begins with the newest, so that none of them gets its turn meanwhile.
 * @param {Client} log
 * @param {Thread} thread
 * @param {NonNullable<Thread["queued"]>[number]} waiting
 * @param {AbortSignal} [signal]
 */
export async function cancelBehind(log, { queued = [] }, waiting, signal) {
  for (const { runId, messages } of queued.slice(queued.indexOf(waiting) + 1).reverse()) {
    if (messages.length > 0) await log.cancel(runId, { signal });
  }
}

/**
 * cancelAhead cancels the runs that a queued edit replaces, the newest first. For any other run, it does nothing.
 * `onBusy: "interrupt"` is not enough: a ticket can turn it into `enqueue`, and it lets the approvals of those runs reopen.
 * @param {Client} log
 * @param {{ runId: string, threadId: string }} run
 * @param {AbortSignal} [signal]
 */
export async function cancelAhead(log, { runId, threadId }, signal) {
  const { activeRun, queued = [] } = await readThread(log._nodes, log._tenant.inCluster(threadId), { signal });
  const edit = queued.find((run) => run.runId === log._tenant.inCluster(runId));
  if (!edit?.parentRunId) return;
  // The call of a child goes on in the edit only if its interrupt reopens. An older cluster can only cancel the run.
  const closesInterrupts = !activeRun?.callerRunId && (await log._level.has(changesLevel, signal));
  const json = closesInterrupts ? { questions: true } : {};
  for (const run of [activeRun, ...queued.slice(0, queued.indexOf(edit))].reverse()) {
    if (!run || run.runId === edit.parentRunId) return;
    await log._nodes.json(runPath(run.runId, "/cancel"), { method: "POST", json, signal }).catch(fallback(null, "run_ended"));
  }
}

/** cancelsOf returns the `resume` that cancels the open interrupts. @param {Branch["interrupts"]} interrupts */
export function cancelsOf(interrupts) {
  const open = interrupts.filter(({ status }) => status === "pending" || status === "expired");
  return open.length > 0 ? open.map(({ interruptId }) => ({ interruptId, status: "cancelled" })) : undefined;
}
