// Executes the agent of one held run. There are two kinds of agent, and only its behaviour shows which kind it is:
// - It uses steps, which write their own events. When it returns or throws, run-ending.js ends the run.
// - It returns a source of events, which source-recording.js appends.
//
// If the work stops first, for example after a cancel or a lost lease, stopped-run-cleanup.js leaves the run.
import { isResult, isSource, iterate } from "../event-sources/source-iteration.js";
import { unlessAborted } from "../platform/timers.js";
import { endRunWithSteps } from "./run-ending.js";
import { leaveRun } from "./stopped-run-cleanup.js";
import { recordSource } from "./source-recording.js";
/** @import { HeldRun, Nodes, Outcome, Steps } from "../types.js" */

/**
 * @typedef {import("./source-recording.js").SourceOptions & { result?: boolean }} Options with `result`, RUN_FINISHED
 *   gets what the agent returns
 */

/**
 * Calls an agent and writes its run, until the agent or the run ends. It does not reject.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Steps} steps executes the steps of the run
 * @param {() => any} agent
 * @param {Options} options
 * @returns {Promise<Outcome>}
 */
export async function recordRun(nodes, heldRun, steps, agent, options) {
  const agentResult = (async () => agent())();
  // `halted` aborts when no step may begin. An agent that catches all errors might then never end.
  const resultUnlessHalted = unlessAborted(agentResult, steps.halted);
  // The agent's result is wanted if this run is the child of a caller, or if the option `result` is set.
  const wantsResult = Boolean(heldRun.claim?.callerRunId || options.result);
  try {
    // Did the agent return a plain value, and not events? An empty array, for example, could be both:
    // - If a result is wanted, each value counts that is not clearly a source of events.
    // - Otherwise a value counts only if it cannot be read as events, and comes from an agent function (`hasAgent`).
    //   A program can also pass events instead of a function.
    const hasReturnedValue = await resultUnlessHalted.then(
      (result) => (wantsResult ? !isSource(result) : steps.hasAgent && isResult(result)),
      () => false,
    );
    heldRun.signal.throwIfAborted();
    // An agent that returns a value without having called a step ends like one with steps. `ready` sets `steps.used`.
    if (hasReturnedValue) void steps.ready();
    if (steps.used) return await endRunWithSteps(heldRun, steps, resultUnlessHalted, options.result);
  } catch (error) {
    steps.forbid(); // rejects all further steps
    closeUnreadSource(agentResult);
    // Settles when the agent's code can have no further effect.
    const codeEnded = steps.used ? steps.functionsReturned() : agentResult;
    return leaveRun(nodes, heldRun, error, codeEnded);
  }

  switchToEvents(steps, resultUnlessHalted);
  return recordSource(nodes, heldRun, agentResult, options);
}

/**
 * Closes the source that an agent may still return after its run has stopped.
 * @param {Promise<unknown>} agentResult
 */
function closeUnreadSource(agentResult) {
  agentResult.then((source) => iterate(source).return?.()).catch(() => {});
}

/**
 * Rejects all further steps of an agent that has used none.
 * @param {Steps} steps
 * @param {Promise<unknown>} agentResult
 */
function switchToEvents(steps, agentResult) {
  steps.forbid();
  agentResult.then(
    () => {
      // `remains` outlives the run. With this flag, the durable fetch passes the requests of this agent's code through.
      steps.remains.returnsEvents = true;
    },
    () => {},
  );
}
