// Finds the tool call that an approval is about, exactly as the approver has seen it. Later runs can change a call in
// the conversation, so the call is read from the interrupted run.
import { findCall } from "../conversation/tool-call-ids.js";
import { outdatedApprovalError } from "../conversation/interrupts-and-decisions.js";
import { verdictOf } from "../conversation/verdicts.js";
import { fallback } from "../errors.js";
import { runPath } from "./api-paths.js";
/** @import { History, Init, Json, Nodes } from "../types.js" */
/** @import { InterruptEntry } from "../conversation/interrupts-and-decisions.js" */

/**
 * Returns the decision with which a run has resolved an interrupt about a tool call, if there is one.
 *
 * It uses two sources, because each can be incomplete:
 * - The interrupt has the decision, and `byRunId` names the run that has brought it. But that field does not name a
 *   retry that repeats the decision, and is gone if another run has used the interrupt's id again.
 * - The run's `resume` lists its decisions. But it is empty if a program has not passed the run's input.
 * @param {InterruptEntry} entry
 * @param {{ runId: string, resume: Json[] }} run
 * @returns {{ payload?: any } | undefined}
 */
export function resolutionOf({ interruptId, interrupt, status, response, byRunId }, { runId, resume }) {
  const decision =
    byRunId === runId ? { status, payload: response } : resume.find((entry) => entry.interruptId === interruptId);
  return interrupt?.toolCallId && decision?.status === "resolved" ? decision : undefined;
}

/**
 * Throws if a run approves a call of another branch. Somebody could also approve the call that has replaced it, and
 * then the tool would run twice.
 * @param {InterruptEntry[]} interrupts of the thread
 * @param {string[]} runIds of the run's branch
 * @param {Parameters<typeof resolutionOf>[1]} run
 */
export function checkBranch(interrupts, runIds, run) {
  const replaced = interrupts.find(
    (entry) => verdictOf(resolutionOf(entry, run) ?? {}) === "approved" && !runIds.includes(entry.runId),
  );
  if (replaced) throw outdatedApprovalError(replaced.interruptId);
}

/**
 * Returns the interrupts. Those that the run has resolved get the field `toolCall`, and all others lose it.
 * @param {Nodes} nodes
 * @param {InterruptEntry[]} interrupts
 * @param {Parameters<typeof resolutionOf>[1]} run
 * @param {Init} init
 * @returns {Promise<InterruptEntry[]>}
 */
export function withInterruptCalls(nodes, interrupts, run, init) {
  return Promise.all(
    interrupts.map(async ({ toolCall, ...entry }) => {
      if (!resolutionOf(entry, run)) return entry;
      const call = toolCall ?? (await readInterruptCall(nodes, entry, init));
      if (!call) return entry;
      // A call without arguments can have an empty text. It gets "{}", so that the arguments are always JSON.
      return { ...entry, toolCall: { name: call.name, arguments: call.arguments?.trim() ? call.arguments : "{}" } };
    }),
  );
}

/**
 * Reads the call of an interrupt from the transcript. That is needed for a decision that is not in the log yet. It
 * searches in the same order as a node does for the list of interrupts.
 * @param {Nodes} nodes
 * @param {InterruptEntry} entry
 * @param {Init} init
 */
async function readInterruptCall(nodes, { runId, interrupt }, init) {
  // The call is usually in the interrupted run itself. Otherwise an earlier run of its branch has made it.
  for (const scope of ["run", "branch"]) {
    const { messages } = await nodes
      .json(runPath(runId, `/transcript?scope=${scope}&consistency=linearizable`), init)
      .catch(fallback({ messages: [] }, "run_deleted"));
    const call = callIn(messages, interrupt.toolCallId);
    if (call) return call.function;
  }
}

/**
 * Finds a tool call in messages. The id may come from another transcript, which can have added a suffix to it.
 * @param {History["messages"]} messages
 * @param {string} id
 * @returns {Json | undefined}
 */
export function callIn(messages, id) {
  const calls = messages.flatMap(({ toolCalls }) => toolCalls ?? []);
  const callIds = calls.map((call) => call.id);
  const found = findCall(callIds, id);
  return calls.findLast((call) => call.id === found);
}
