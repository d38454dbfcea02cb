// Each loop of a run finds an approved call open, because the history ends where the run begins. Only the first may
// execute it.
import { outcomeOf } from "../records/step-outcome.js";
import { escaped } from "./scope.js";
/** @import { Scope, Steps } from "../types.js" */

/**
 * @typedef {{ output?: unknown, metadata?: object, question?: unknown }} Execution the form of TanStack's step
 *   `execute`
 */

/**
 * Returns the names that the step of a call can have.
 * @param {string} id
 */
const stepsOf = (id) => [`tool:${id}`, `execute:${id}`];

/** Has the outcomes of the tools that this run has called for the calls of earlier runs. */
export class Executions {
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
   * Notes the first outcome of a call.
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
   * Returns the outcome that a loop gets in place of a step, if any. A step that an earlier host has begun here is
   * replayed.
   * @param {Scope} scope
   * @param {string} id
   */
  reuse(scope, id) {
    return stepsOf(id).some((name) => scope.past.attemptsOf(scope.nextName(name)) > 0) ? undefined : this.#find(id)?.();
  }

  /** @param {string} id */
  #find(id) {
    return this.#outcomes.get(id) ?? this.#recorded(id);
  }

  /**
   * Finds the outcome in the records. This host does not repeat a loop inside a finished step.
   * @param {string} id
   * @returns {(() => Promise<Execution>) | undefined}
   */
  #recorded(id) {
    const { past } = this.#steps;
    const [tool, execute] = stepsOf(id).map((name) => `${escaped(name)}#1`);
    const seen = new Set();
    for (const { step: name = "" } of past.records) {
      const prefix = name.slice(0, name.lastIndexOf("/") + 1);
      const record = past.recordOf(name);
      const isNewCall = this.#steps.hasCall(id) && seen.has(`${prefix}model#1`);
      seen.add(name);
      if (!record || isNewCall) continue;
      if (name === prefix + tool) return async () => ({ output: outcomeOf(record, { name, call: { id } }) });
      if (name === prefix + execute) return async () => /** @type {Execution} */ (outcomeOf(record, { name }));
    }
    return undefined;
  }
}
