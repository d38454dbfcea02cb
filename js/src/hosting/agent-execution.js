// Executes the agent of one held run. Only the agent's behaviour shows which kind it is:
//
//   (run) => run.step("charge", charge)    uses steps, which write their own events. When it returns, the run ends
//   () => 42                               returns a plain value, and ends like an agent with steps
//   async function* () { yield event; }    returns a *source* of events, which the host appends
import { isResult, isSource, iterate } from "../event-sources/source-iteration.js";
import { unlessAborted } from "../platform/timers.js";
import { endRunWithSteps } from "./run-ending.js";
import { leaveRun } from "./stopped-run-cleanup.js";
import { recordSource } from "./source-recording.js";
/** @import { Execution, HeldRun, Nodes, Outcome } from "../types.js" */

/**
 * @typedef {import("./source-reader.js").SourceOptions & { result?: boolean }} Options with `result`, RUN_FINISHED
 *   gets what the agent returns
 */

/**
 * Calls an agent and writes its run, until the agent or the run ends. It does not reject.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 * @param {() => any} agent
 * @param {Options} options
 * @returns {Promise<Outcome>}
 */
export async function recordRun(nodes, heldRun, execution, agent, options) {
  const agentResult = (async () => agent())();
  // `halted` aborts when no step may begin. An agent that catches all errors might then never end.
  const resultUnlessHalted = unlessAborted(agentResult, execution.halted);
  const runNeedsResult = Boolean(heldRun.claim?.callerRunId || options.result); // a child's caller waits for one
  try {
    const hasReturnedValue = await resultUnlessHalted.then(
      (result) => isPlainValue(result, execution, runNeedsResult),
      () => false,
    );
    heldRun.signal.throwIfAborted();
    if (hasReturnedValue) void execution.ready(); // this sets `execution.used`, as the call of a step does
    if (execution.used) return await endRunWithSteps(nodes, heldRun, execution, resultUnlessHalted, options.result);
  } catch (error) {
    // The work has stopped, for example after a cancel or a lost lease. So no further step may begin.
    execution.forbid();
    closeUnreadSource(agentResult);
    await execution.privateLists?.storeAfterCancel(agentResult);
    // Settles when the agent's code can have no further effect.
    const codeEnded = execution.used ? execution.functionsReturned() : agentResult;
    return leaveRun(nodes, heldRun, error, codeEnded);
  }

  switchToEvents(execution, resultUnlessHalted);
  return recordSource(nodes, heldRun, agentResult, options);
}

/**
 * Tells a plain value from a source of events. Some results, such as an empty array, could be both.
 * @param {unknown} result
 * @param {Execution} execution
 * @param {boolean} runNeedsResult
 */
function isPlainValue(result, execution, runNeedsResult) {
  if (runNeedsResult) return !isSource(result); // in doubt, it is a value
  if (!execution.hasAgent) return false; // the program has passed events instead of an agent function
  return isResult(result); // in doubt, it is a source
}

/**
 * Closes the source that an agent may still return after its run has stopped.
 * @param {Promise<unknown>} agentResult
 */
export function closeUnreadSource(agentResult) {
  agentResult.then((source) => iterate(source).return?.()).catch(() => {});
}

/**
 * Declares that the agent returns events: it may call no steps, and its model requests do not become steps.
 * @param {Execution} execution
 * @param {Promise<unknown>} agentResult
 */
function switchToEvents(execution, agentResult) {
  execution.forbid();
  agentResult.then(
    () => {
      execution.remains.returnsEvents = true;
    },
    () => {},
  );
}
