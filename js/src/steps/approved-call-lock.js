// An agent can run several loops in one run. Each loop sees an approved call without a result, because its history ends
// where the run begins. Only the first loop may execute the call. The others reuse its outcome.
import { outcomeOf } from "../records/step-outcome.js";
import { escaped } from "./scope.js";
/** @import { Scope, Steps } from "../types.js" */

/**
 * @typedef {{ output?: unknown, metadata?: object, question?: unknown }} Execution the outcome of a tool, as TanStack's
 *   step `execute` stores it. `question` is an interrupt
 */

/**
 * Returns the names that the step of a call can have.
 * @param {string} id
 */
const stepNamesOf = (id) => [`tool:${id}`, `execute:${id}`];

/** Has the outcomes of the tools that this run has called for the calls of earlier runs. */
export class ApprovedCallLock {
  #steps;
  /**
   * By the ids of the calls.
   * @type {Map<string, () => Promise<Execution>>}
   */
  #outcomes = new Map();

  /** @param {Steps} steps */
  constructor(steps) {
    this.#steps = steps;
  }

  /**
   * Stores the first outcome of a call.
   * @param {string} id
   * @param {() => Promise<Execution>} outcome
   */
  keep(id, outcome) {
    if (!this.#outcomes.has(id)) this.#outcomes.set(id, outcome);
  }

  /**
   * Reports whether the run has executed a call.
   * @param {string} id
   */
  has(id) {
    return this.#find(id) !== undefined;
  }

  /**
   * Returns the outcome that a loop gets instead of a step, if any. A step that an earlier host has begun here is
   * replayed.
   * @param {Scope} scope
   * @param {string} id
   */
  reuse(scope, id) {
    return stepNamesOf(id).some((name) => scope.past.attemptsOf(scope.nextName(name)) > 0)
      ? undefined
      : this.#find(id)?.();
  }

  /** @param {string} id */
  #find(id) {
    return this.#outcomes.get(id) ?? this.#recorded(id);
  }

  /**
   * Finds the outcome in the records. This host skips finished steps, so it has not seen the loops inside them.
   * @param {string} id
   * @returns {(() => Promise<Execution>) | undefined}
   */
  #recorded(id) {
    const { past } = this.#steps;
    const [tool, execute] = stepNamesOf(id).map((name) => `${escaped(name)}#1`);
    const seen = new Set();
    for (const { step: name = "" } of past.records) {
      const prefix = name.slice(0, name.lastIndexOf("/") + 1);
      const record = past.recordOf(name);
      // After a model call in the same scope, the id can belong to a new call of this run.
      const isNewCall = this.#steps.hasCall(id) && seen.has(`${prefix}model#1`);
      seen.add(name);
      if (!record || isNewCall) continue;
      if (name === prefix + tool) return async () => ({ output: outcomeOf(record, { name, call: { id } }) });
      if (name === prefix + execute) return async () => /** @type {Execution} */ (outcomeOf(record, { name }));
    }
    return undefined;
  }
}
