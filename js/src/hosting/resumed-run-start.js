// A run that resumes an interrupt inherits the metadata and the timeout of the interrupted run when the cluster stores
// its RUN_STARTED. `record` usually writes that event with the agent's first step or event. That is too late here: the
// agent would not know that it continues a dry run, for example.
import { readRun } from "../cluster/api-paths.js";
import { decisionsIn } from "../conversation/interrupts-and-decisions.js";
import { serializeEvent } from "../lease/append-size-limits.js";
/** @import { HeldRun, Json, Nodes } from "../types.js" */

/**
 * Starts a run without events if its input has decisions, and returns what that changes in the agent's context. For
 * any other run, it sends no request.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Json} [input]
 * @returns {Promise<{ metadata?: Json }>}
 */
export async function startIfResuming(nodes, heldRun, input) {
  if (heldRun.tail > 0 || decisionsIn(input).length === 0) return {};
  const { runId, threadId, signal } = heldRun;
  await heldRun.append([serializeEvent({ type: "RUN_STARTED", threadId, runId, input })]);
  const { metadata = {} } = await readRun(nodes, runId, { signal, patienceMs: Infinity });
  signal.throwIfAborted();
  return { metadata };
}
