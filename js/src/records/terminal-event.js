// Builds the RUN_FINISHED or RUN_ERROR of an agent that uses steps.
import { RunlogError } from "../errors.js";
import { publicErrorIn, tooLargeMessageIn } from "./failures.js";
/** @import { Usage } from "../types.js" */

/**
 * @typedef {Object} Note something that the agent or a step adds to the terminal event
 * @property {{ id: string } & Record<string, unknown>} [interrupt]
 * @property {Usage} [usage] only in old step records, from before `tookMs`
 * @property {Record<string, unknown>} [metadata]
 * @property {true} [leavesCallsOpen] the run may complete although its last reply has tool calls without a result
 * @property {string} [failedCall] the step of a model call that has failed, and was not silent
 * @property {string} [boundTool] a tool that has had an open call, and that only finished steps have bound
 */

/**
 * Returns the RUN_FINISHED of an agent that uses steps.
 * @param {{ runId: string, threadId: string }} run
 * @param {Note[]} notes
 * @param {Usage[]} usage
 */
export function finishedEvent({ runId, threadId }, notes, usage) {
  const interruptsById = new Map();
  for (const { interrupt } of notes) if (interrupt) interruptsById.set(interrupt.id, interrupt);
  const interrupts = [...interruptsById.values()];
  const metadata = Object.assign({}, ...notes.map((note) => note.metadata));
  return {
    type: "RUN_FINISHED",
    threadId,
    runId,
    ...(interrupts.length > 0 && { outcome: { type: "interrupt", interrupts } }),
    ...(usage.length > 0 && { usage }),
    ...(Object.keys(metadata).length > 0 && { metadata }),
  };
}

/**
 * Returns the RUN_ERROR of an agent that uses steps. Readers do not get the text of an exception, because it can
 * contain what only the host may know. They do get that of a RunlogError, of a PublicError, and the message with which
 * runlog has rejected something as too large.
 * @param {unknown} error
 * @param {Usage[]} [usage]
 */
export function errorEvent(error, usage = []) {
  const publicError = error instanceof RunlogError ? error : publicErrorIn(error);
  const { message, code } = publicError ?? {
    message: tooLargeMessageIn(error) ?? "The agent failed.",
    code: "agent_failed",
  };
  return { type: "RUN_ERROR", message, code, ...(usage.length > 0 && { usage }) };
}
