// `serve` asks the cluster for runs that need a host. Such a request is a *claim*. This file executes one claimed run:
// it builds the context that the agent gets, calls the agent, and reports the outcome to the program.
//
// The response to the claim usually has the run's input, messages and metadata. What it lacks is read here.
import { readInput, readMessages } from "../cluster/agent-conversation-reads.js";
import { readRun } from "../cluster/api-paths.js";
import { hasCode } from "../errors.js";
import { inputsOf } from "./run-input.js";
import { summarizing } from "./summarize-option.js";
/** @import { Claimed } from "../lease/claims.js" */
/** @import { Client, Execution, HeldRun, Outcome, ServeContext, ServeOptions } from "../types.js" */

/**
 * @typedef {(context: ServeContext) => any} Agent
 * @typedef {ServeOptions & { declared: boolean }} RunOptions `declared`: whether the agent has a declared input type
 */

/**
 * Resolves when this host's work on the run has ended.
 * @param {Client} log
 * @param {HeldRun} heldRun
 * @param {Claimed} run
 * @param {Agent} agent
 * @param {RunOptions} options
 */
export async function executeClaimedRun(log, heldRun, run, agent, { onTakeover, onEnd, result, declared, summarize }) {
  const nodes = log._nodes;
  const wrappedAgent = summarizing(agent, summarize, run.messages);
  // `ask` has written the first event, RUN_STARTED. Any further event is from an earlier host.
  const takenOver = heldRun.tail > 1;
  // If the input cannot be read, the run is stopped. It is started nevertheless, so that it gets an outcome.
  const stopRun = (/** @type {any} */ error) => heldRun.stop(error);
  const input = run.input ?? (await readInput(nodes, heldRun).catch(stopRun)) ?? {};

  const readContext = async (/** @type {Execution} */ execution) => {
    // With `summarize`, the wrapped agent sets the messages itself. Otherwise `completed` adds the tool results of
    // earlier runs that resumed the same interrupt, and did not finish.
    const messages = summarize ? [] : await execution.completed(await readMessages(nodes, heldRun, run));
    const { metadata = {} } = run.metadata
      ? run
      : await readRun(nodes, run.runId, { signal: heldRun.signal, patienceMs: Infinity });
    const inputs = await inputsOf(nodes, heldRun, input, declared);
    heldRun.signal.throwIfAborted();
    const callerRunId = log._tenant.inProgram(run.callerRunId); // without the tenant's prefix
    return Object.assign(inputs, {
      takenOver,
      messages,
      metadata,
      agent: run.agent,
      callerRunId,
      callerStatus: run.callerStatus,
    });
  };

  const { runId, threadId, done } = log._start(heldRun, wrappedAgent, { input, onTakeover, result }, readContext);
  const outcome = await done;
  const callOnEnd = async () => onEnd?.({ runId, threadId, ...outcome });
  callOnEnd().catch((error) => console.error("runlog: onEnd failed:", error));
  if (!onEnd) printFailure(runId, outcome);
}

/**
 * Prints the error of a run that has failed, or that this host has released because of an error. The run's events
 * may not have the text of the error, so without `onEnd` nobody would see it.
 * @param {string} runId
 * @param {Outcome} outcome
 */
function printFailure(runId, { status, error }) {
  if (!error || (status !== "released" && status !== "failed")) return;
  const leaves = hasCode(error, "steps_diverged") ? `gives run ${runId} back` : `cannot continue run ${runId}`;
  const what = status === "failed" ? `run ${runId} failed` : `this host ${leaves}`;
  console.error(`runlog: ${what}:`, error);
}
