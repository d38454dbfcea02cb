// Finds the run to which a model request or a tool call belongs. The async context has *marks* for that: each names a
// run and a scope in it, and the last one counts.
//
// The context can be wrong. Say the runs of Ann and Bob share a queue, which begins Bob's job in the context of Ann's
// job that has just ended. Bob's reply would go into Ann's conversation. So a program can *bind* a function to its run,
// with `fetchFor` or `bindToRun`, and gets a warning if it may need to.
//
// `isInTool` tells whether the scope that was found is inside a tool.
import { optionError } from "../options/value-checks.js";
import { sharedByCopies } from "../platform/process-state.js";
import { currentMarks, withContext, isBound, scopeAt } from "../runtime/async-context.js";
import { workingAgents } from "../runtime/running-agent-registry.js";
import { markSymbol } from "../steps/scope.js";
import { isOfSummary } from "../steps/summary-steps.js";
import { warnOnce } from "../warnings.js";
/** @import { Execution, Scope } from "../types.js" */

/**
 * @typedef {{ execution: Execution, scope: Scope }} Caller where code runs
 */

const advice = "Name the run with fetchFor(run) and bindToRun(tool, run)";

/** The error message for a model request or a tool call that comes too late. */
export const endedText = `this call belongs to a run or a step that has ended on this host. ${advice}`;

/**
 * The runs that the program has bound, and that have made no unbound call since. A run is here its handle, which a mark
 * has as `run`, and an execution as `remains`.
 * @type {WeakSet<object>}
 */
const boundRuns = sharedByCopies("boundRuns", new WeakSet());

/**
 * Returns the run and the scope of the running code, or "ended" if they have ended on this host. It returns undefined
 * where there are no steps: outside runs, and in an agent that returns events.
 * @returns {Caller | "ended" | undefined}
 */
export function callerOf() {
  const mark = currentMarks().at(-1);
  const execution = mark?.run.steps.deref();
  const scope = scopeAt(mark);
  if (!mark || mark.run.returnsEvents) return undefined;
  return execution && scope ? { execution, scope } : "ended";
}

/**
 * Returns a function that always belongs to `owner`, which is a run or a step. Without `owner`, it belongs to the run
 * and the scope in which `bindToRun` is called.
 * @type {<F extends (...args: any[]) => any>(fn: F, owner?: unknown) => F}
 */
export function bindToRun(fn, owner) {
  if (typeof fn !== "function") throw optionError("the first argument of bindToRun", "a function", typeof fn);
  if (/Generator/.test(fn.constructor.name))
    throw new TypeError("runlog: bindToRun cannot bind a generator. Bind the function that reads it");
  // In `tools.map(bindToRun)`, the second argument is an index, and not a run.
  const hasOwner = arguments.length > 1 && typeof owner !== "number";
  if (hasOwner) return bindToMarks(marksOf("the second argument of bindToRun", owner), fn);
  if (!callerOf()) throw new TypeError("runlog: give bindToRun the run, or call it inside the agent");
  return bindToMarks(currentMarks(), fn);
}

/**
 * Returns the marks with which a function belongs to `owner`, which is a run or a step.
 * @param {string} what the name of the argument, for the error
 * @param {any} owner
 */
export function marksOf(what, owner) {
  const mark = owner?.[markSymbol];
  if (mark === undefined)
    throw optionError(what, "the run that the agent gets, or the step that its function gets", typeof owner);
  // A durable tool that is called outside all runs gets a dummy step, whose mark is null.
  return mark ? [mark] : [];
}

/**
 * Returns a function that always runs with these marks, whatever the async context of its caller is.
 * @type {<F extends (...args: any[]) => any>(marks: import("../runtime/async-context.js").Mark[], fn: F) => F}
 */
export function bindToMarks(marks, fn) {
  const innermost = marks.at(-1);
  if (innermost) boundRuns.add(innermost.run);
  return withContext({ marks, job: "bound" }, fn); // with this `job`, `isBound()` is true inside `fn`
}

/**
 * Warns if a call takes its run from the async context while another agent is working that has not bound its run. The
 * call could then belong to that agent.
 * @param {Caller | undefined} caller
 */
export function warnIfUnbound(caller) {
  if (isBound()) return;
  if (caller) boundRuns.delete(caller.execution.remains);
  const isOtherUnboundRun = (/** @type {Execution} */ other) =>
    other !== caller?.execution && !boundRuns.has(other.remains);
  for (const execution of workingAgents.keys()) {
    if (!isOtherUnboundRun(execution)) continue;
    if (!caller)
      return warnOnce(
        `a model or a durable tool was called outside all runs, although an agent works in this process. That call is no step. ${advice}`,
      );
    return warnOnce(
      `several runs are open, and durableFetch or a durable tool takes its run from the async context. Behind a shared queue, one user can get the reply of another. ${advice}`,
    );
  }
}

/**
 * Reports whether a scope is inside a tool, where model calls stay out of the conversation. The step that summarises a
 * history counts as a tool for the same reason. `prefix` has the names of the enclosing steps, as in `tool:ID#1/`.
 * @param {Scope} scope
 */
export const isInTool = ({ prefix }) => isOfSummary(prefix) || /(^|\/)(tool|execute|call):/.test(prefix);
