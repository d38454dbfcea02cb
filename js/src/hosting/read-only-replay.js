// Replays one open run with new code, for the client's method `check`, and reports where the code no longer fits.
//
// Say the run has records of the steps "model" and "charge". The agent is executed as on the run's next host, but
// nothing is written, and no new step begins. If it calls both steps, the replay stops, and the code fits. If it calls
// "model" and then throws, the result says that the run diverges at "charge".
import { readInput, readMessages } from "../cluster/agent-conversation-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { reorderedText } from "../records/same-name-warning.js";
import { textOf } from "../steps/errors.js";
import { ReadOnlyRun } from "./read-only-run.js";
import { inputsOf } from "./run-input.js";
/** @import { Checked, Client, Execution, HeldRun, RunInfo, Timer } from "../types.js" */

/**
 * @typedef {Checked["diverged"][number]} Problem
 * @typedef {Object} ReplayResult
 * @property {Problem} [diverged] the first recorded step that the agent has not called
 * @property {Problem} [reordered] a step that the agent has called too early, among several with the same name
 */

/** How long the whole replay may take. It ends an agent that stays in code outside steps. */
const maxReplayMs = 30_000;
/** How often the replay is checked for its end. */
const pollMs = 100;

/**
 * Replays one run, and returns what keeps the agent from continuing it. It returns undefined if it skips the run, and
 * rejects if it cannot read the run.
 * @param {Client} log
 * @param {(context: any) => unknown} agent
 * @param {RunInfo} run
 * @param {{ signal: AbortSignal, declared: boolean }} options
 * @param {() => void} beforeAgent is called when the run has been read
 * @returns {Promise<ReplayResult | undefined>}
 */
export async function replayReadOnly(log, agent, run, { signal, declared }, beforeAgent) {
  if (run.tail === 0) return undefined;
  const { _nodes: nodes, _tenant: tenant } = log;
  // As on a real host, a retry has the creator of the run with which the retries began.
  const { createdBy } = run.firstRunId ? await nodes.json(runPath(run.firstRunId), { signal }) : run;
  const heldRun = new ReadOnlyRun(nodes, { ...run, createdBy });
  /**
   * Set when the agent is called.
   * @type {Execution | undefined}
   */
  let replayedExecution;
  /** @type {Timer | undefined} */
  let timer;

  const readContext = async (/** @type {Execution} */ execution) => {
    // Skip a run without step records. Its agent may return events, and would then do real work.
    if (!execution.used) throw deliberateStop("the run has no steps");
    const [input = {}, messages] = await Promise.all([readInput(nodes, heldRun), readMessages(nodes, heldRun)]);
    const inputs = await inputsOf(nodes, heldRun, input, declared);
    const context = {
      takenOver: true,
      messages: await execution.completed(messages),
      callerRunId: tenant.inProgram(run.callerRunId),
      callerStatus: run.callerStatus,
    };
    timer = stopAtEndOfRecords(heldRun, execution);
    replayedExecution = execution;
    beforeAgent();
    return Object.assign(inputs, context);
  };

  const { runId, done } = log._start(heldRun, agent, { signal }, readContext);
  const { error } = await done.finally(() => clearInterval(timer));
  // If the agent was called, its error belongs to the result. Otherwise the run was skipped, or could not be read.
  if (replayedExecution) return problemsOf(runId, run, replayedExecution, error);
  const isSkipped = !error || hasCode(error, "released", "run_not_found", "run_deleted");
  return isSkipped ? undefined : Promise.reject(error);
}

/**
 * Returns a reason to stop that is no failure: the code "released" says that the host gives the run back.
 * @param {string} message
 */
const deliberateStop = (message) => new RunlogError("released", message);

/**
 * Stops the run when the agent has called all recorded steps, or its time is over. The caller clears the interval.
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 */
function stopAtEndOfRecords(heldRun, execution) {
  const deadline = performance.now() + maxReplayMs;
  return setInterval(() => {
    const hasCalledAllSteps = execution.missing === undefined;
    if (hasCalledAllSteps || performance.now() > deadline) heldRun.stop(deliberateStop("the check is over"));
  }, pollMs);
}

/**
 * @param {string} runId as the program knows it
 * @param {RunInfo} run
 * @param {Execution} execution after the replay
 * @param {unknown} error with which the replay has failed, if it has
 * @returns {ReplayResult}
 */
function problemsOf(runId, run, { missing, reordered }, error) {
  // "context_lost" says that a tool's changes of the context object cannot be restored, as after a parallel tool was
  // cut off. A tool without a result seems to be cut off. But if a host holds the run, the tool is still running there.
  const toolStillRuns = hasCode(error, "context_lost") && run.lease?.state === "held";
  return {
    diverged: missing && !toolStillRuns ? { runId, step: missing, message: messageOf(missing, error) } : undefined,
    reordered: reordered ? { runId, step: reordered, message: reorderedText(reordered) } : undefined,
  };
}

/**
 * Returns the message for a recorded step that the agent has not called.
 * @param {string} step
 * @param {unknown} error undefined if the agent has not thrown, and so its time has run out
 */
function messageOf(step, error) {
  if (hasCode(error, "steps_diverged", "steps_unordered", "context_lost")) return error.message;
  if (error === undefined) return `The agent has not called the step ${step} within ${maxReplayMs / 1000} s.`;
  return `The agent throws before it calls the step ${step}: ${textOf(error)}`;
}
