// A run that resumes an interrupt executes the tool calls that a person has approved. But an agent can run several
// loops of its framework in one run. Each loop gets the conversation as it was when the run began, and so sees the
// approved call without a result. Only the first loop may execute the call. This file gives its outcome to the others.
import { outcomeOf } from "../records/step-outcome.js";
import { escaped } from "./step-names.js";
/** @import { Scope, Steps } from "../types.js" */

/**
 * @typedef {{ output?: unknown, metadata?: object, question?: unknown }} Execution the outcome of a tool, as TanStack's
 *   step `execute` stores it. `question` is set instead of `output` if the tool has asked for more input
 */

/**
 * Returns the two names that the step of a tool call can have. The TanStack adapter uses `execute`.
 * @param {string} id
 */
const stepNamesOf = (id) => [`tool:${id}`, `execute:${id}`];

/** The outcomes of the tool calls that a model has requested in an earlier run, and that this run has executed. */
export class ApprovedCallOutcomes {
  #steps;
  /**
   * The outcomes that this host has seen, by tool call id.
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
   * Returns the outcome of a tool call that the run has executed already. It returns undefined if the loop must call
   * the step itself: because nobody has executed the tool, or because an earlier host has begun the step at this very
   * point.
   * @param {Scope} scope
   * @param {string} id
   */
  reuse(scope, id) {
    // `scope.past` has the records of earlier hosts, and `nextName` is the numbered name that the step would get now.
    const wasBegunHere = stepNamesOf(id).some((name) => scope.past.attemptsOf(scope.nextName(name)) > 0);
    if (wasBegunHere) return undefined;
    return this.#find(id)?.();
  }

  /** @param {string} id */
  #find(id) {
    return this.#outcomes.get(id) ?? this.#recorded(id);
  }

  /**
   * Finds the outcome in the step records. That is needed if the first loop ran inside a step that this host has
   * skipped.
   * @param {string} id
   * @returns {(() => Promise<Execution>) | undefined}
   */
  #recorded(id) {
    const { past } = this.#steps;
    // A record has the full name of its step, such as `plan#1/tool:c1#1`: the prefix of the scope in which it ran, its
    // name, and a count of the uses of that name. This looks for the first use, in any scope.
    const [toolName, executeName] = stepNamesOf(id).map((name) => `${escaped(name)}#1`);
    const endedSteps = new Set();
    for (const { step: name = "" } of past.records) {
      const prefix = name.slice(0, name.lastIndexOf("/") + 1);
      const record = past.recordOf(name);
      // A model can reuse the approved call's id for a new call, whose record must be skipped. A record counts as that
      // of a new call if both hold: this run has itself made a call with this id (`hasCall`), and the first model call
      // of the record's scope has ended before the record.
      const isNewCall = this.#steps.hasCall(id) && endedSteps.has(`${prefix}model#1`);
      endedSteps.add(name);
      if (!record || isNewCall) continue;
      if (name === prefix + toolName) return async () => ({ output: outcomeOf(record, { name, call: { id } }) });
      if (name === prefix + executeName) return async () => /** @type {Execution} */ (outcomeOf(record, { name }));
    }
    return undefined;
  }
}
