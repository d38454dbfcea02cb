// The methods that steps add to the agent's `run` argument: `run.step`, `run.sleep`, `run.interrupt` and so on.
//
// There is only one `run`, but code inside a step can call it, too. So each method first finds the *scope* of its
// caller, which is the agent or the function of a step, and then acts in that scope.
import { jobsLevel } from "../cluster/levels.js";
import { needsOf, withExpects, withNeeds } from "../conversation/interrupts-and-decisions.js";
import { checkOptions, warnOfOptions } from "../options/option-checks.js";
import { currentScope, followsAwait } from "../runtime/async-context.js";
import { nameOf } from "./argument-checks.js";
import { expiryOf } from "./interrupt-expiry.js";
import { markSymbol, stepsSymbol } from "./scope.js";
import { spentSoFar } from "./token-usage.js";
/** @import { Parts, PlainRunner, RecordContext, Scope } from "../types.js" */

/** @typedef {PlainRunner & Pick<RecordContext, "interrupt" | "usage" | "isReplaying">} RunMethods */

/**
 * @param {Parts} parts
 * @param {Scope} agentScope
 * @param {() => string | undefined} closedReason says why no step may begin any more
 */
export function runMethodsOf(parts, agentScope, closedReason) {
  const { steps, nodes, heldRun, level } = parts;
  return /** @satisfies {RunMethods & Record<symbol, object>} */ ({
    // With these two hidden properties, adapters find the run's steps and the agent's scope from `run` alone.
    [stepsSymbol]: steps,
    [markSymbol]: agentScope.mark,
    step: (name, fn, options) => methodsOfCaller(parts).step(name, fn, options),
    tool: (callId, fn, options) => methodsOfCaller(parts).tool(callId, fn, options),
    changed: (name) => methodsOfCaller(parts).changed(name),
    // A read-only check of a run (`onlyReads`) runs no new step, so all of it is a replay.
    isReplaying: () => heldRun.test?.onlyReads === true || (currentScope(steps) ?? agentScope).isReplaying,
    sleep: (...given) => methodsOfCaller(parts).sleep(...given),
    inbox: (name, options) => methodsOfCaller(parts).inbox(name, options),
    call: (name, input, options) => methodsOfCaller(parts).call(name, input, options),
    defer: (name, input, options) => methodsOfCaller(parts).defer(name, input, options),

    usage: (name, ...extra) => {
      if (typeof name === "object")
        throw new TypeError("run.usage takes the name of a step. To count tokens, call step.usage inside a step");
      warnOfOptions("run.usage", extra);
      // The count is a step, so that a new host gets the same numbers.
      return methodsOfCaller(parts).step(nameOf("usage", name), async ({ signal }) => {
        // This rejects if the nodes have a version that is too old for the count.
        await level.need(jobsLevel, "run.usage", signal, Infinity);
        return spentSoFar(nodes, steps.runId, steps.usage, signal);
      });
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
      if (closedReason() && !steps.halted.aborted) throw new TypeError(closedReason());
      const scope = steps.scope();
      const expiresAtOnNodes = steps.clock.expiry(expiryOf(expiresAt));
      const interrupt = { id, reason, message, toolCallId, expiresAt: expiresAtOnNodes };
      // `needs` is the permission that a decision requires. `expects` says that the interrupt asks for an approval.
      // Both go into the interrupt's metadata.
      const restricted = withNeeds(interrupt, needsOf("needs", needs));
      // A note is added to the run's terminal event when the agent returns.
      scope.note({ interrupt: withExpects(restricted, expects) });
    },
  });
}

/**
 * Returns the step methods of the scope in which the calling code runs.
 * @param {Parts} parts
 */
function methodsOfCaller({ steps, functions }) {
  const scope = steps.scope();
  // Without AsyncLocalStorage (`followsAwait` is false), the scope is lost after an `await`. Such a call can then come
  // from inside any step that runs. `forUsers` returns the public methods, and passes this doubt on to them.
  const mayBeInsideStep = !followsAwait && !currentScope(steps) && functions.attemptsInProgress > 0;
  return scope.forUsers(mayBeInsideStep);
}
