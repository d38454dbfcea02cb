// Replays one open run with new code, and reports where the code no longer fits the run's step records. The client's
// method `check` does this for the open runs of an agent.
//
// The agent is executed as it would be on the run's next host. But this host has no lease, its appends are dropped, and
// no new step begins. The replay is stopped when the agent has called all recorded steps. It stops with the error code
// "released", as if the host had given the run back, which is no failure.
import { AppendBatcher } from "../cluster/append-batching.js";
import { readInput, readMessages } from "../cluster/agent-conversation-reads.js";
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { Clock } from "../lease/clock.js";
import { ConcurrencySlots } from "../lease/concurrency-slots.js";
import { HeldRun } from "../lease/held-run.js";
import { reorderedText } from "../records/same-name-warning.js";
import { textOf } from "../steps/errors.js";
import { inputsOf } from "./run-input.js";
/** @import { Checked, Client, Nodes, RunInfo, Steps, Timer } from "../types.js" */

/**
 * @typedef {Checked["diverged"][number]} Problem
 * @typedef {Object} ReplayResult
 * @property {Problem} [diverged] the first recorded step that the agent has not called
 * @property {Problem} [reordered] a step that the agent has called too early, among several with the same name
 */

/**
 * The agent gets about as much time to call a recorded step as the earlier host has needed. That host's time includes
 * its sleeps, so at most this much of it counts.
 */
const maxEarlierHostMs = 10_000;
/** How long the whole replay may take. It ends an agent that stays in code outside steps. */
const maxIdleMs = 30_000;
/** How often the replay is checked for its end. */
const pollMs = 100;

/**
 * Replays one run, and returns what keeps the agent from continuing it. It returns undefined if it skips the run, and
 * rejects if it cannot read the run.
 * @param {Client} log
 * @param {(context: any) => unknown} agent
 * @param {RunInfo} run
 * @param {{ signal: AbortSignal, declared: boolean }} options `declared` says that the agent has a declared type of
 *   input. A run that resumes an interrupt then also gets the fields of the first input
 * @param {() => void} onCall is called when the run has been read, just before the agent
 * @returns {Promise<ReplayResult | undefined>}
 */
export async function replayReadOnly(log, agent, run, { signal, declared }, onCall) {
  if (run.tail === 0) return undefined;
  const { _nodes: nodes, _tenant: tenant } = log;
  // If the run is a retry, its creator is that of the first failed run, as on a real host.
  const { createdBy } = run.firstRunId ? await nodes.json(runPath(run.firstRunId), { signal }) : run;
  const heldRun = new ReadOnlyRun(nodes, { ...run, createdBy });
  /**
   * Set when the agent is called.
   * @type {Steps | undefined}
   */
  let replayedSteps;
  /** @type {Timer | undefined} */
  let timer;

  // `_start` calls this before the agent, to get the fields of the agent's argument. `steps` has the run's records.
  const readContext = async (/** @type {Steps} */ steps) => {
    // Skip a run without step records. Its agent may return events, and would then do real work.
    if (!steps.used) throw new RunlogError("released", "the run has no steps");
    const [input = {}, messages] = await Promise.all([readInput(nodes, heldRun), readMessages(nodes, heldRun)]);
    const inputs = await inputsOf(nodes, heldRun, input, declared);
    const context = {
      takenOver: true,
      messages: await steps.completed(messages),
      callerRunId: tenant.inProgram(run.callerRunId),
      callerStatus: run.callerStatus,
    };
    timer = stopAtEndOfRecords(heldRun, steps);
    replayedSteps = steps;
    onCall();
    return Object.assign(inputs, context);
  };

  const { runId, done } = log._start(heldRun, agent, { signal }, readContext);
  const { error } = await done.finally(() => clearInterval(timer));
  // If the agent was called, its error belongs to the result. Otherwise the run was skipped, or could not be read.
  if (replayedSteps) return problemsOf(runId, run, replayedSteps, error);
  const isSkipped = !error || hasCode(error, "released", "run_not_found", "run_deleted");
  return isSkipped ? undefined : Promise.reject(error);
}

/**
 * Stops the run when the agent has called all recorded steps, or its time is over. The caller clears the interval.
 * @param {HeldRun} heldRun
 * @param {Steps} steps
 */
function stopAtEndOfRecords(heldRun, steps) {
  const deadline = performance.now() + maxIdleMs;
  return setInterval(() => {
    // `missing` names the first recorded step that the agent has not called yet.
    const hasCalledAllSteps = steps.missing === undefined;
    if (hasCalledAllSteps || performance.now() > deadline)
      heldRun.stop(new RunlogError("released", "the check is over"));
  }, pollMs);
}

/**
 * @param {string} runId as the program knows it
 * @param {RunInfo} run
 * @param {Steps} steps after the replay
 * @param {unknown} error with which the replay has ended. It is undefined if the replay was only stopped
 * @returns {ReplayResult}
 */
function problemsOf(runId, run, { missing, reordered }, error) {
  // A tool without a result seems to be cut off. But if a host holds the run, the tool is still running there.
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
  if (hasCode(error, "steps_diverged", "context_lost")) return error.message;
  if (error === undefined) return `The agent has not called the step ${step} within ${maxIdleMs / 1000} s.`;
  return `The agent throws before it calls the step ${step}: ${textOf(error)}`;
}

/** Stands for the held run of the next host. It has no lease, and discards all writes. */
class ReadOnlyRun extends HeldRun {
  /**
   * @param {Nodes} nodes
   * @param {RunInfo} run
   */
  constructor(nodes, run) {
    const slot = new ConcurrencySlots(1, { onFree() {}, onLack() {} }).assign();
    // `blank: false` makes the host read the step records. `limited: false` says that the run has no slot in a
    // concurrency limit of the cluster.
    const claim = { seat: slot, limited: false, blank: false, callerRunId: run.callerRunId, clock: new Clock() };
    super(nodes, new AppendBatcher(nodes), {
      ...run,
      holder: "check",
      // The epoch of a takeover, which is at least 2.
      epoch: Math.max(run.epoch, 1) + 1,
      leaseMs: 0,
      takeoverMs: 0,
      askedAt: 0,
      claim,
    });
    // With `onlyReads`, the execution stops at the first step that has no record, instead of running it.
    this.test = { earlierMs: maxEarlierHostMs, onlyReads: true };
  }

  async append() {
    return { tail: this.tail, exact: true };
  }

  async appendWhole() {}

  async appendLast() {}

  async release() {}
}
