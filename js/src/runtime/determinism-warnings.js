// An interrupt about a tool call that was never made does harm only after a crash, so the author of the agent would not
// notice it. An error would break programs that work, so the host only warns.
import { runPath } from "../cluster/api-paths.js";
import { warnOnce } from "../warnings.js";
/** @import { HeldRun, Nodes, Note } from "../types.js" */

/**
 * Warns if an interrupt names a call that the conversation lacks. It reads the conversation only for a call that the
 * run has not made.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Note[]} notes what the agent adds to its terminal event, including the interrupts
 * @param {Set<string>} made the ids of the tool calls that the run has made
 */
export async function warnOfUnknownCalls(nodes, heldRun, notes, made) {
  const aboutOtherCalls = notes.flatMap(({ interrupt }) =>
    interrupt?.toolCallId && !made.has(String(interrupt.toolCallId)) ? [interrupt] : [],
  );
  if (aboutOtherCalls.length === 0) return;
  const path = runPath(heldRun.runId, "/transcript?scope=branch&consistency=linearizable");
  /** @type {{ messages: Array<{ toolCalls?: Array<{ id: string }> }> } | undefined} */
  // A warning is not worth a failure or a delay. So errors are ignored, and `patienceMs: 0` leaves no time for retries.
  const branch = await nodes.json(path, { signal: heldRun.signal, patienceMs: 0 }).catch(() => undefined);
  if (!branch) return;
  const isInBranch = (/** @type {unknown} */ callId) =>
    branch.messages.some(({ toolCalls }) => toolCalls?.some(({ id }) => id === callId));
  const unknown = aboutOtherCalls.find(({ toolCallId }) => !isInBranch(toolCallId));
  if (!unknown) return;
  warnOnce(
    `the interrupt ${unknown.id} names the tool call ${unknown.toolCallId}, which was not made. The tool can have its effect twice if the interrupt opens again. Call step.toolCall before you ask.`,
    "an unknown call",
  );
}
