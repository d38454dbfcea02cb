// Finds the run to which a model request or a tool call belongs. The async context can be wrong: a queue begins its
// next job in the context of the job that has just ended. If runs share the queue, a reply would go into the
// conversation of another user. So the program can name the run, with `fetchFor` and `bindToRun`.
import { optionError } from "../options/value-checks.js";
import { currentMarks, withContext, isBound, scopeAt } from "../runtime/async-context.js";
import { workingAgents } from "../runtime/running-agents.js";
import { markSymbol } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
/** @import { Scope, Steps } from "../types.js" */

/** @typedef {{ steps: Steps, scope: Scope }} Caller */

const advice = "Name the run with fetchFor(run) and bindToRun(tool, run)";

/** Why a request or a tool is rejected. */
export const endedText = `this call belongs to a run or a step that has ended on this host. ${advice}`;

/**
 * The runs that the program has named.
 * @type {WeakSet<object>}
 */
const named = new WeakSet();

/**
 * Returns the mark of a run or a step, as a list. It is empty for the step of a tool that runs outside all runs.
 * @param {string} what
 * @param {any} owner
 */
export function marksOf(what, owner) {
  if (owner?.[markSymbol] === undefined)
    throw optionError(what, "the run that the agent gets, or the step that its function gets", typeof owner);
  return owner[markSymbol] ? [owner[markSymbol]] : [];
}

/** @type {<F extends (...args: any[]) => any>(marks: import("../runtime/async-context.js").Mark[], fn: F) => F} */
export function bound(marks, fn) {
  for (const { run } of marks.slice(-1)) named.add(run);
  return withContext({ marks, job: "bound" }, fn);
}

/** @type {<F extends (...args: any[]) => any>(fn: F, owner?: unknown) => F} */
export function bindToRun(fn, owner) {
  if (typeof fn !== "function") throw optionError("the first argument of bindToRun", "a function", typeof fn);
  if (/Generator/.test(fn.constructor.name))
    throw new TypeError("runlog: bindToRun cannot bind a generator. Bind the function that reads it");
  if (arguments.length > 1 && typeof owner !== "number")
    return bound(marksOf("the second argument of bindToRun", owner), fn); // `map` passes a number
  if (!callerOf()) throw new TypeError("runlog: give bindToRun the run, or call it inside the agent");
  return bound(currentMarks(), fn);
}

/**
 * Returns the run and the scope of the running code. It returns undefined outside runs, and in an agent that returns
 * events.
 * @returns {Caller | "ended" | undefined}
 */
export function callerOf() {
  const mark = currentMarks().at(-1);
  const steps = mark?.run.steps.deref();
  const scope = scopeAt(mark);
  if (!mark || mark.run.returnsEvents) return undefined;
  return steps && scope ? { steps, scope } : "ended";
}

/**
 * Warns of a call that may belong to another agent. In a shared queue, the calls of that agent never show its own run.
 * @param {Caller | undefined} caller
 */
export function warnIfUnbound(caller) {
  if (isBound()) return;
  if (caller) named.delete(caller.steps.remains);
  for (const other of workingAgents.keys()) {
    if (other === caller?.steps || named.has(other.remains)) continue;
    if (!caller)
      return warnOnce(
        `a model or a durable tool was called outside all runs, although an agent works in this process. That call is no step. ${advice}`,
      );
    return warnOnce(
      `several runs are open, and durableFetch or a durable tool takes its run from the async context. Behind a shared queue, one user can get the reply of another. ${advice}`,
    );
  }
}
