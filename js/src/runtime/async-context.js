// `run.step(…)` must know whether it is called inside another step, also after an `await`. This file tracks the current
// scope, which is the agent or the function of one step, with AsyncLocalStorage.
//
// A connection or a timer keeps the async context in which it was made, often for the life of the process. If that
// context referred to the scope, the whole run would stay in memory. So it has only a *mark*: a small object that
// refers to the run weakly, and that is the key of the scope in the run's WeakMap `Execution.scopes`.
import { sharedByCopies } from "../platform/process-state.js";
/** @import { Execution } from "../types.js" */
/** @import { HookedCall } from "../usage/ai-sdk-hook.js" */

/**
 * @typedef {Object} RunHandle what an async context knows of a run, also after its end
 * @property {string} runId
 * @property {{ deref(): Execution | undefined }} steps
 * @property {boolean} [returnsEvents] its agent has returned events, and has not thrown or been stopped
 * @property {boolean} [isContained] its unhandled errors do not end the process
 * @typedef {{ run: RunHandle }} Mark stands for a scope in `Execution.scopes`
 * @typedef {Object} Current the content of an async context
 * @property {Mark[]} marks one for each run, the innermost last. An agent can execute another run inside its own
 * @property {boolean} [isBound] the program has named the run of this code, with `bindToRun` or `fetchFor`
 * @property {{ deref(): HookedCall | undefined }} [hookedCall] the call of the AI SDK whose request this code sends
 */

const runtime = /** @type {any} */ (globalThis);
export const AsyncLocalStorage =
  runtime.AsyncLocalStorage ?? runtime.process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage;

/** Whether the runtime knows the current step also after an `await`. Browsers do not. */
export const followsAwait = AsyncLocalStorage !== undefined;

/** @type {{ getStore(): Current | undefined, run<T>(store: Current, work: () => T): T, disable?(): void }} */
const storage = followsAwait ? sharedByCopies("asyncContext", new AsyncLocalStorage()) : synchronousStorage();

/** The fallback for AsyncLocalStorage. It knows the context only until the first `await`. */
function synchronousStorage() {
  /** @type {Current | undefined} */
  let current;
  return {
    getStore: () => current,
    run(/** @type {Current} */ store, /** @type {() => any} */ work) {
      const before = current;
      current = store;
      try {
        return work();
      } finally {
        current = before;
      }
    },
  };
}

/** The agents that use steps, or still may. */
const agents = sharedByCopies("followedAgents", { count: 0 });

/**
 * Counts an agent that may use steps. Call the returned function if it turns out to use none. Tracking the current
 * scope makes each promise of the process slower, so a process whose agents only return events turns it off.
 */
export function followAgent() {
  agents.count++;
  return () => {
    agents.count--;
    if (agents.count === 0) turnOff(storage);
  };
}

/**
 * Turns an AsyncLocalStorage off until its next `run`.
 * @param {{ disable?(): void }} unused
 */
export function turnOff(unused) {
  try {
    unused.disable?.();
  } catch {
    // Cloudflare Workers has the method, but it throws. The tracking then stays on, which only costs time.
  }
}

/**
 * Returns a weak handle of a run.
 * @param {Execution} execution
 * @returns {RunHandle}
 */
export const runHandleOf = (execution) => ({
  runId: execution.runId,
  steps: weakly(execution),
});

/**
 * Older versions of Cloudflare Workers have no WeakRef, so there the reference is a strong one.
 * @type {<T extends object>(value: T) => { deref(): T | undefined }}
 */
const weakly = (value) => (runtime.WeakRef ? new WeakRef(value) : { deref: () => value });

export const currentMarks = () => storage.getStore()?.marks ?? [];

/**
 * Returns the scope of a mark, unless its run is gone.
 * @param {Mark | undefined} mark
 */
export const scopeAt = (mark) => mark?.run.steps.deref()?.scopes.get(mark);

/**
 * Returns the scope of a run in which the calling code runs, if any.
 * @param {Execution} execution
 */
export const currentScope = (execution) => scopeAt(currentMarks().find(({ run }) => run === execution.remains));

/** Returns the object that the innermost calling agent has got as its argument, the one with `step` and `tool`. */
export const currentRun = () => currentMarks().at(-1)?.run.steps.deref()?.agentContext;

/**
 * Whether the program has said to which run the running code belongs. Such code may be a job of a queue that runs
 * share. If its run has stopped, its calls must reject and not hang, or the job would block the other runs.
 */
export const isBound = () => storage.getStore()?.isBound === true;

export const currentHookedCall = () => storage.getStore()?.hookedCall?.deref();

/**
 * Calls a function that sends the request of a hooked call.
 * @type {<T>(call: HookedCall, work: () => T) => T}
 */
export const withHookedCall = (call, work) =>
  storage.run({ marks: currentMarks(), isBound: isBound(), hookedCall: weakly(call) }, work);

/**
 * Calls a function in the scope of a mark.
 * @type {<T>(mark: Mark, work: () => T) => T}
 */
export const enter = (mark, work) => {
  const ofOtherLiveRuns = currentMarks().filter(({ run }) => run !== mark.run && run.steps.deref());
  return storage.run({ marks: [...ofOtherLiveRuns, mark] }, work);
};

/**
 * Returns a function that always runs with these marks, whatever the async context of its caller is.
 * @template {(...args: any[]) => any} F
 * @param {Mark[]} marks
 * @param {F} fn
 */
export const boundTo = (marks, fn) =>
  /** @type {F} */ (
    /** @this {unknown} */ function (...args) {
      return storage.run({ marks, isBound: true }, () => fn.apply(this, args));
    }
  );
