// The methods that steps add to the agent's `run` argument: `run.step`, `run.sleep`, `run.interrupt` and so on. The
// `step` argument of a step's function has those of them that start steps.
//
// There is only one `run`, but code inside a step can call it, too. So each method first finds the scope of its caller.
import { needsOf, withExpects, withNeeds } from "../conversation/interrupts-and-decisions.js";
import { checkOptions, rejectOptions } from "../options/option-checks.js";
import { currentScope, followsAwait } from "../runtime/async-context.js";
import { checkStepArguments, inboxOf, nameOf, sleepOf, stepOptionsOf } from "./argument-checks.js";
import { callOf, deferOf } from "./child-argument-checks.js";
import { StepInterrupted } from "./errors.js";
import { expiryOf } from "./interrupt-expiry.js";
/** @import { Attempt, Clock, Execution, PlainRunner, RecordContext, Scope } from "../types.js" */
/** @import { RunningFunctions } from "./running-functions.js" */

/** @typedef {PlainRunner & Pick<RecordContext, "interrupt" | "usage" | "recall" | "isReplaying">} RunMethods */

/**
 * @param {Execution} execution
 * @param {RunningFunctions} functions
 * @returns {RunMethods}
 */
export function runMethodsOf(execution, functions) {
  const methodsOfCaller = () => {
    const scope = execution.scope();
    // Without AsyncLocalStorage, the scope is lost after an `await`.
    const mayBeInsideStep = !followsAwait && !currentScope(execution) && functions.attemptsInProgress > 0;
    return stepMethodsOf(scope, execution.clock, mayBeInsideStep);
  };

  return {
    step: (name, fn, options) => methodsOfCaller().step(name, fn, options),
    tool: (callId, fn, options) => methodsOfCaller().tool(callId, fn, options),
    changed: (name) => methodsOfCaller().changed(name),
    isReplaying: () => execution.isReplaying,
    sleep: (...given) => methodsOfCaller().sleep(...given),
    inbox: (name, options) => methodsOfCaller().inbox(name, options),
    call: (name, input, options) => methodsOfCaller().call(name, input, options),
    defer: (name, input, options) => methodsOfCaller().defer(name, input, options),

    usage: (name, ...extra) => {
      if (typeof name === "object")
        throw new TypeError("run.usage takes the name of a step. To count tokens, call step.usage inside a step");
      rejectOptions("run.usage", extra);
      // The count is a step, so that a new host gets the same numbers.
      return methodsOfCaller().step(nameOf("usage", name), ({ signal }) => execution.readUsage(signal));
    },

    recall: (name, options) => {
      const { partial = false } = checkOptions("recall", options);
      return execution.recall(nameOf("recall", name), partial);
    },

    interrupt: (id, details) => {
      const {
        reason = "input_required",
        message,
        toolCallId,
        expiresAt,
        needs,
        expects,
      } = checkOptions("interrupt", details);
      if (typeof id !== "string" || id === "") throw new TypeError("interrupt: give an id");
      // An interrupt after the end of the agent is a mistake of the program, unless the run was halted.
      if (execution.isClosed && !execution.halted.aborted) throw new TypeError(execution.closedReason);
      const scope = execution.scope();
      const expiresAtOnNodes = execution.clock.expiry(expiryOf(expiresAt));
      const interrupt = { id, reason, message, toolCallId, expiresAt: expiresAtOnNodes };
      const restricted = withNeeds(interrupt, needsOf("needs", needs));
      scope.note({ interrupt: withExpects(restricted, expects) });
    },
  };
}

/**
 * Returns the methods that start steps in a scope.
 * @param {Scope} scope
 * @param {Clock} clock
 * @param {boolean} [doubtful] whether the caller may be inside another step
 * @returns {PlainRunner}
 */
export function stepMethodsOf(scope, clock, doubtful) {
  return {
    step: (name, fn, options) => {
      checkStepArguments("step", "a name", name, fn);
      const work = (/** @type {Attempt} */ attempt) => fn(attempt.step);
      // Most calls have no options, and need no object for them.
      if (options === undefined && !doubtful) return scope.step(name, work);
      return scope.step(name, work, { doubtful, ...stepOptionsOf("step", options) });
    },
    tool: (callId, fn, options) => {
      checkStepArguments("tool", "the id of a call", callId, fn);
      const work = (/** @type {Attempt} */ attempt) => fn(attempt.step);
      const outcome = scope.tool(callId, work, { doubtful, ...stepOptionsOf("tool", options) });
      const result = outcome.catch(interruptionAsResult);
      result.catch(() => {}); // the log has the failure of a tool that nobody awaits
      return result;
    },
    changed: (name) => scope.changed(nameOf("changed", name)),
    sleep: (name, time, ...ignored) => scope.wait(nameOf("sleep", name), sleepOf(time, clock, ignored), doubtful),
    inbox: (name, options) => scope.wait(nameOf("inbox", name), inboxOf(options, clock), doubtful),
    call: (name, input, options) => scope.wait(nameOf("call", name), callOf(input, options), doubtful),
    defer: (name, input, options) => scope.wait(nameOf("defer", name), deferOf(input, options), doubtful),
  };
}

/**
 * A tool that was interrupted does not throw. It returns the message that says so, as its result.
 * @param {unknown} error
 */
const interruptionAsResult = (error) => (error instanceof StepInterrupted ? error.message : Promise.reject(error));
