// Some libraries put the error of a model call into a stream, and do not throw it. The run would then complete without
// a reply. A program can also handle such an error on purpose, so the run only warns at its end.
import { perObject } from "../platform/per-object-cache.js";
import { isModelCall } from "../records/dropped-model-calls.js";
import { warnOnce } from "../warnings.js";
import { abortedCode } from "./model-error.js";
/** @import { Execution } from "../types.js" */

/** @typedef {Pick<import("../records/step-record.js").Finished, "step" | "error" | "cause">} Outcome of a model call */

/**
 * Returns the object in which the durable fetches of a run note how the last request of this host has ended. The first
 * call for a run also registers the check at its end.
 */
export const lastCallOf = perObject((/** @type {Execution} */ execution) => {
  /** @type {{ outcome?: Outcome }} */
  const lastCall = {};
  execution.lastChecks.push((pauses) => {
    if (!pauses) warnIfFailed(execution.runId, lastCall.outcome ?? lastRecordedOutcome(execution));
  });
  return lastCall;
});

/**
 * Returns the last outcome that an earlier host has stored. It can be inside a step that this host has skipped.
 * @param {Execution} execution
 */
const lastRecordedOutcome = ({ past }) =>
  /** @type {Outcome | undefined} */ (past.records.findLast(({ step = "", retried }) => isModelCall(step) && !retried));

/**
 * @param {string} runId
 * @param {Outcome | undefined} outcome
 */
function warnIfFailed(runId, outcome) {
  if (outcome?.error === undefined) return;
  const { status, code } = outcome.cause ?? {};
  if (code === abortedCode) return; // the program no longer wanted the reply
  // The text of the error stays out, because a provider can quote the prompt in it.
  const failure = status ? `has failed with the status ${status}` : "has failed";
  const advice = "If the agent has not handled that, its library has hidden the error. Throw it, so that the run fails";
  // The key lacks the run, so a process warns once for each HTTP status.
  warnOnce(
    `run ${runId} has completed, but its last model call ${outcome.step} ${failure}. ${advice}`,
    `last model call ${failure}`,
  );
}
