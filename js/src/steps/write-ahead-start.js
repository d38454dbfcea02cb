// Decides whether the start record of a step must be in the log before its function runs. Usually the function runs at
// once, which saves a round trip. If the host then dies, the log may not show that the step has begun. The rules here
// are the cases in which that would do harm.
/** @import { AppendQueue, HeldRun, Journal, StepCall } from "../types.js" */

/** The log may refuse the start record of a step with a longer name. */
export const longNameChars = 10_000;

/**
 * @param {HeldRun} heldRun
 * @param {Journal} journal
 * @param {AppendQueue} appendQueue
 * @param {StepCall} stepCall
 * @param {number} attempt its number, from 1
 */
export function mustStoreStartFirst(heldRun, journal, appendQueue, stepCall, attempt) {
  const { scope, name, repeat, callId, racesWith } = stepCall;
  // A step that must not be repeated needs the proof that it has begun.
  if (!repeat) return true;
  // The record marks the step as unordered. Without it, a new host could give its idempotency key to another step.
  if (racesWith !== undefined) return true;
  // Without a recently confirmed lease, another host may have the run.
  if (!heldRun.isConfirmed) return true;
  // The log may reject this record, and that must show before the function has any effect.
  if (name.length > longNameChars) return true;
  // The step may use a model's stored reply. A later host with a changed prompt discards the replies that seem
  // unused. The start record shows it that this reply must stay.
  if (scope.order.replies.actsOnReply(name)) return true;
  // The step may act on a decision, or on an earlier run's tool call. If this run fails, its interrupt opens again,
  // and the next run needs the record to know that the step has begun.
  const isToolCallOfOtherRun = callId !== undefined && !journal.toolCalls.ids.has(callId);
  if (journal.mayResume || isToolCallOfOtherRun) return true;
  // The step may kill each of its hosts. Without a stored start record, the number of its attempt might never grow.
  const isFirstStepAfterTakeover = heldRun.leases > 1 && !appendQueue.hasMadeStartRecord;
  return attempt > 1 || isFirstStepAfterTakeover;
}
