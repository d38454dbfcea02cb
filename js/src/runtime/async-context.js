// The run and the step from which the running code stems. A connection or a timer keeps the async context in which it
// was made, often for the life of the process. So that context has only marks, and keeps no run in memory.
/** @import { Steps } from "../types.js" */

/**
 * @typedef {Object} Remains what an async context knows of a run, also after its end
 * @property {string} runId
 * @property {{ deref(): Steps | undefined }} steps
 * @property {boolean} [returnsEvents] its agent has returned events, and has not thrown or been stopped
 * @property {boolean} [isContained] its unhandled errors do not end the process
 * @typedef {{ run: Remains }} Mark stands for a scope in `Steps.scopes`
 * @typedef {{ marks: Mark[], job?: "queued" | "bound" }} Current has one mark for each run, the innermost last
 */

const runtime = /** @type {any} */ (globalThis);
const AsyncLocalStorage =
  runtime.AsyncLocalStorage ?? runtime.process?.getBuiltinModule?.("node:async_hooks")?.AsyncLocalStorage;

/** Whether the runtime knows the current step also after an `await`. Browsers do not. */
export const followsAwait = AsyncLocalStorage !== undefined;

/** @type {{ getStore(): Current | undefined, run<T>(store: Current, work: () => T): T, disable?(): void }} */
const storage = followsAwait ? new AsyncLocalStorage() : synchronousStorage();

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
let agents = 0;

/**
 * Counts an agent, and returns the function that says that it uses no steps. Knowing the current scope makes each
 * promise of the process slower, so a process whose agents only return events does without it.
 */
export function followAgent() {
  agents++;
  return () => void (--agents === 0 && storage.disable?.());
}

/**
 * Older versions of Cloudflare Workers have no WeakRef.
 * @param {Steps} steps
 * @returns {Remains}
 */
export const remainsOf = (steps) => ({
  runId: steps.runId,
  steps: runtime.WeakRef ? new WeakRef(steps) : { deref: () => steps },
});

export const currentMarks = () => storage.getStore()?.marks ?? [];

/**
 * Returns the scope of a mark, unless its run is gone.
 * @param {Mark | undefined} mark
 */
export const scopeAt = (mark) => mark?.run.steps.deref()?.scopes.get(mark);

/** @param {Steps} steps */
export const currentScope = (steps) => scopeAt(currentMarks().find(({ run }) => run === steps.remains));

/** Returns the argument of the agent from which the running code stems. */
export const currentRun = () => currentMarks().at(-1)?.run.steps.deref()?.agentContext;

/** Whether the running code may have a place in a queue. Other runs wait for that, so its calls must return. */
export const isJob = () => storage.getStore()?.job !== undefined;

/** Whether the program has said to which run the running code belongs. */
export const isBound = () => storage.getStore()?.job === "bound";

/**
 * Calls a function in the scope of a mark.
 * @type {<T>(mark: Mark, work: () => T) => T}
 */
export const enter = (mark, work) =>
  storage.run({ marks: [...currentMarks().filter(({ run }) => run !== mark.run && run.steps.deref()), mark] }, work);

/**
 * Returns a function that has one context, wherever it is called.
 * @template {(...args: any[]) => any} F
 * @param {Current} current
 * @param {F} fn
 */
export const fixedTo = (current, fn) =>
  /** @type {F} */ (
    /** @this {unknown} */ function (...args) {
      return storage.run(current, () => fn.apply(this, args));
    }
  );
