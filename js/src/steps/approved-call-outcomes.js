// A person has approved the tool call "c1", and this run resumes that interrupt. Its agent runs two loops of a
// framework, for example with two calls of `invoke`. Each loop gets the conversation as it was when the run began, and
// so sees "c1" without a result. Only the first loop may execute the call. This file gives its outcome to the second.
import { outcomeOf } from "../records/step-outcome.js";
import { prefixOf } from "../records/step-record.js";
import { escaped } from "./step-names.js";
/** @import { Execution, Scope } from "../types.js" */

/**
 * @typedef {{ output?: unknown, metadata?: object, question?: unknown }} ToolOutcome as the
 *   step `execute` stores it. `question` is set instead of `output` if the tool has asked for more input
 */

/**
 * Returns the two names that the step of a tool call can have. held-results.js uses `execute`.
 * @param {string} id
 */
const stepNamesOf = (id) => [`tool:${id}`, `execute:${id}`];

/** The outcomes of the tool calls that a model has requested in an earlier run, and that this run has executed. */
export class ApprovedCallOutcomes {
  #execution;
  /**
   * The outcomes that this host has seen, by tool call id.
   * @type {Map<string, () => Promise<ToolOutcome>>}
   */
  #outcomes = new Map();

  /** @param {Execution} execution */
  constructor(execution) {
    this.#execution = execution;
  }

  /**
   * Stores the first outcome of a call. The loop or the scope that executes the call passes it here.
   * @param {string} id
   * @param {() => Promise<ToolOutcome>} outcome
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
   * Returns the outcome of a tool call that the run has executed already. It returns undefined if the loop must call
   * the step itself: because nobody has executed the tool, or because an earlier host has begun the step at this very
   * point.
   * @param {Scope} scope
   * @param {string} id
   */
  reuse(scope, id) {
    const wasBegunHere = stepNamesOf(id).some((name) => scope.past.attemptsOf(scope.nextName(name)) > 0);
    if (wasBegunHere) return undefined;
    return this.#find(id)?.();
  }

  /** @param {string} id */
  #find(id) {
    return this.#outcomes.get(id) ?? this.#findInRecords(id);
  }

  /**
   * Finds the outcome in the step records. That is needed if the first loop ran inside a step that this host has
   * skipped.
   * @param {string} id
   * @returns {(() => Promise<ToolOutcome>) | undefined}
   */
  #findInRecords(id) {
    const { past } = this.#execution;
    // The step can be in any scope, as in "plan#1/tool:c1#1", whose prefix is "plan#1/".
    const [toolName, executeName] = stepNamesOf(id).map((name) => `${escaped(name)}#1`);
    // A model of this run can have made a new call with the same id. The step of that call comes after the first model
    // call of its scope, and that of the approved call comes before it.
    const isIdReused = this.#execution.hasCall(id);
    const endedSteps = new Set();
    for (const { step: name = "" } of past.records) {
      const prefix = prefixOf(name);
      const isAfterModelCall = endedSteps.has(`${prefix}model#1`);
      endedSteps.add(name);
      const record = past.recordOf(name);
      if (!record || (isIdReused && isAfterModelCall)) continue;
      if (name === prefix + toolName) return async () => ({ output: outcomeOf(record, { name, call: { id } }) });
      if (name === prefix + executeName) return async () => /** @type {ToolOutcome} */ (outcomeOf(record, { name }));
    }
    return undefined;
  }
}
