// The public methods that start steps, as both `run` and the `step` argument of a step's function have them. Each
// checks its arguments, and passes the call on to a scope: the agent, or the function of a step.
//
// The helpers whose names end with `Of` do the checks. Each throws for an invalid argument, and otherwise returns what
// the scope needs, such as the function to run (`workOf`) or the thing to wait for (`sleepOf`).
import { inboxOf, nameOf, sleepOf, stepOptionsOf, workOf } from "./argument-checks.js";
import { callOf, deferOf } from "./child-argument-checks.js";
import { StepInterrupted } from "./errors.js";
/** @import { Clock, PlainRunner, Scope } from "../types.js" */

/**
 * @param {Scope} scope
 * @param {Clock} clock
 * @param {boolean} [doubtful] true if the caller may be inside another step. A runtime without AsyncLocalStorage cannot
 *   tell that after an `await`
 * @returns {PlainRunner}
 */
export function stepMethodsOf(scope, clock, doubtful) {
  return {
    step: (name, fn, options) => {
      const work = workOf("step", "a name", name, fn);
      // Most calls have no options, and need no object for them.
      if (options === undefined && !doubtful) return scope.step(name, work);
      return scope.step(name, work, { doubtful, ...stepOptionsOf("step", options) });
    },
    tool: (callId, fn, options) => {
      const work = workOf("tool", "the id of a call", callId, fn);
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
