// Finds the run to which a model request or a tool call belongs. The async context has *marks* for that: each names a
// run and a scope in it, and the last one counts.
//
// The context can be wrong. Say the runs of Ann and Bob share a queue, which begins Bob's job in the context of Ann's
// job that has just ended. Bob's reply would go into Ann's conversation. So a program must *bind* a function to its
// run, with `fetchFor` or `bindToRun`.
//
// `isInTool` tells whether the scope that was found is inside a tool.
import { optionError } from "../options/value-checks.js";
import { boundTo, currentMarks, scopeAt } from "../runtime/async-context.js";
import { markSymbol } from "../steps/scope.js";
import { isOfSummary } from "../steps/summary-steps.js";
import { nameByDurableTool } from "./tools/expected-tool-calls.js";
import { trackBinding } from "./tools/skipped-call-check.js";
/** @import { Execution, Scope } from "../types.js" */

/**
 * @typedef {{ execution: Execution, scope: Scope }} Caller where code runs
 */

/** The error message for a model request or a tool call that comes too late. */
export const endedText =
  "this call belongs to a run or a step that has ended on this host. Give fetchFor and bindToRun the run that makes the call";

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
 * Returns a function that always belongs to `owner`, which is a run or a step.
 * @type {<F extends (...args: any[]) => any>(fn: F, owner: unknown) => F}
 */
export function bindToRun(fn, owner) {
  if (typeof fn !== "function") throw optionError("the first argument of bindToRun", "a function", typeof fn);
  if (/Generator/.test(fn.constructor.name))
    throw new TypeError("runlog: bindToRun cannot bind a generator. Bind the function that reads it");
  const marks = marksOf("the second argument of bindToRun", owner);
  const execution = marks[0]?.run.steps.deref();
  const toolName = nameByDurableTool.get(fn);
  if (execution && toolName !== undefined) trackBinding(execution, toolName);
  return boundTo(marks, fn);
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
 * Reports whether a scope is inside a tool, where model calls stay out of the conversation. The step that summarises a
 * history counts as a tool for the same reason. `prefix` has the names of the enclosing steps, as in `tool:ID#1/`.
 * @param {Scope} scope
 */
export const isInTool = ({ prefix }) => isOfSummary(prefix) || /(^|\/)(tool|execute|call):/.test(prefix);
