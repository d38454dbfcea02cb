// A library can hold a tool call back and return, for example to get an approval of which runlog knows nothing. The run
// would then complete, although nobody has run the tool or was asked. So it fails if its last reply has such a call.
//
// Only the durable tools that the program has bound to the run count. The frontend can run any other tool.
import { RunlogError } from "../../errors.js";
import { perObject } from "../../platform/per-object-cache.js";
import { scopeOf } from "../../steps/scope.js";
import { escaped } from "../../steps/step-names.js";
import { earlierReplies } from "../recorded-model-calls.js";
import { callsIn } from "../reply-record.js";
import { formatNamed } from "../request-recognition.js";
import { eventsWithRetriedRuns, stepBegunBy } from "../run-events.js";
/** @import { Execution } from "../../types.js" */
/** @import { Reply } from "../reply-record.js" */

/**
 * @typedef {Object} Facts
 * @property {Set<string>} boundNames of the durable tools that are bound to the run, or to one of its steps
 * @property {Reply} [lastReply] the last one in the conversation that this host has fetched
 */

/** Returns what the check needs to know about a run. The first call for a run also registers the check at its end. */
export const skippedCallFactsOf = perObject((/** @type {Execution} */ execution) => {
  /** @type {Facts} */
  const facts = { boundNames: new Set() };
  execution.lastChecks.push((pauses) => (pauses ? undefined : rejectSkippedCall(execution, facts)));
  return facts;
});

/** @type {typeof import("../../../models.js").leaveCallsOpen} */
export function leaveCallsOpen(run) {
  // The record of a step keeps its notes, so this also holds on a host that skips the caller.
  scopeOf(run).note({ leavesCallsOpen: true });
}

/**
 * @param {Execution} execution
 * @param {Facts} facts
 */
async function rejectSkippedCall(execution, { boundNames, lastReply }) {
  if (boundNames.size === 0 || execution.scope().notes.some(({ leavesCallsOpen }) => leavesCallsOpen)) return;
  const reply = lastReply ?? earlierReplies(execution).findLast(({ messageId }) => messageId !== undefined);
  const calls = reply ? callsIn({ format: formatNamed(reply.format) }, reply) : [];
  const notBegun = calls.filter(({ id, name }) => boundNames.has(name) && !execution.toolPlaces.has(id));
  if (notBegun.length === 0) return;
  const [skipped] = await withoutStepOrResult(execution, notBegun);
  if (!skipped) return;
  throw new RunlogError(
    "tool_call_skipped",
    `The model has called ${skipped.name}, but the agent has returned without running that tool. If it needs an approval, call run.interrupt with its toolCallId. If the loop stops on purpose, call leaveCallsOpen(run).`,
  );
}

/**
 * Returns the calls after which the log has neither a result, nor a step that may have run their tool.
 * @param {Execution} execution
 * @param {Array<{ id: string, name: string }>} calls
 */
async function withoutStepOrResult(execution, calls) {
  /** @type {Set<(typeof calls)[number]>} */
  const open = new Set();
  for await (const event of eventsWithRetriedRuns(execution)) {
    const step = stepBegunBy(event);
    for (const call of calls) {
      const type = event.toolCallId === call.id ? event.type : undefined;
      // A tool that cannot tell which call it serves has a step with its own name.
      const isItsStep = step === `tool:${escaped(call.id)}` || step.startsWith(`call:${escaped(call.name)}:`);
      if (type === "TOOL_CALL_START") open.add(call);
      if (type === "TOOL_CALL_RESULT" || isItsStep) open.delete(call);
    }
  }
  return [...open];
}
