// Counts the model calls of one attempt of a step.
//
// The hook of the AI SDK (ai-sdk-hook.js) counts a call by itself. The step's function may report the same call with
// `step.usage`, and it must count once. So a report is dropped if it has the same tokens as calls that the hook has
// counted in this attempt or in a step inside it, and that no other report has matched. If such a report names another
// model, that can be another call or another name for the same one. Then the sums say that they may lack a call.
import { entryOf, modelsIn } from "./entries.js";
import { checkedUsage } from "./step-usage-check.js";
/** @import { Report } from "./call-meter.js" */
/** @import { Usage } from "./entries.js" */
/** @import { RunUsage } from "./run-usage.js" */

/**
 * @typedef {Object} HookedCall as the SDK counts it
 * @property {string} operation
 * @property {unknown[]} models the requested one, and those that have replied
 * @property {number} [inputTokens]
 * @property {number} [outputTokens]
 */
/** @typedef {HookedCall & { step: string, isMatched?: boolean }} NotedCall the attempts around a call share it */

export class AttemptUsage {
  #run;
  #step;
  #outer;
  /** @type {NotedCall[]} */
  #hooked = [];

  /**
   * @param {RunUsage} run
   * @param {string} step its full name
   * @param {AttemptUsage} [outer] of the step around it
   */
  constructor(run, step, outer) {
    this.#run = run;
    this.#step = step;
    this.#outer = outer;
  }

  /**
   * Begins a call. The caller must end it.
   * @param {Report} report
   * @param {string} [id] of a call that several steps take part in
   */
  begin(report, id) {
    return this.#run.begin(this.#step, report, id);
  }

  /** @param {HookedCall} call */
  noteHooked(call) {
    const noted = { ...call, step: this.#step };
    this.#hooked.push(noted);
    for (let outer = this.#outer; outer; outer = outer.#outer) outer.#hooked.push(noted);
  }

  /**
   * Implements `step.usage`.
   * @param {unknown} given
   */
  report(given) {
    const entry = this.#checked(given);
    const calls = (this.#hooked = this.#hooked.filter(({ isMatched }) => !isMatched));
    // The SDK gives the tokens of one call, and those of all calls of one operation, such as `generateText`.
    const candidates = [
      ...calls.map((call) => [call]),
      ...groupsOf(calls, "operation"),
      ...groupsOf(calls, "step"),
      calls,
    ];
    const withSameTokens = candidates.filter((some) => some.length > 0 && isSumOf(some, entry));
    const matched = withSameTokens.find((some) => hasModelOf(some, entry));
    if (!matched) this.#run.add(this.#step, withSameTokens.length > 0 ? withoutCounts(entry) : entry);
    for (const call of matched ?? []) call.isMatched = true;
  }

  /**
   * The provider has billed the call of an invalid report, too. So it gets a record without counts before this throws.
   * @param {any} given
   */
  #checked(given) {
    try {
      return checkedUsage(given);
    } catch (error) {
      this.#run.add(this.#step, withoutCounts(given));
      throw error;
    }
  }
}

/**
 * @param {NotedCall[]} calls
 * @param {"operation" | "step"} field
 */
function groupsOf(calls, field) {
  /** @type {Map<string, NotedCall[]>} */
  const groups = new Map();
  for (const call of calls) {
    const group = groups.get(call[field]) ?? [];
    group.push(call);
    groups.set(call[field], group);
  }
  return groups.values();
}

/**
 * Returns an entry that makes the sums incomplete.
 * @param {any} report
 */
const withoutCounts = (report) => entryOf({ provider: report?.provider, model: report?.model }, {});

/**
 * Reports whether an entry names no model, or one of these calls.
 * @param {HookedCall[]} calls
 * @param {Usage} entry
 */
function hasModelOf(calls, entry) {
  const named = modelsIn(entry);
  return named.length === 0 || calls.some(({ models }) => named.some((name) => models.includes(name)));
}

/**
 * Reports whether an entry has the tokens of these calls. It may have only one of the counts, or only their total.
 * @param {HookedCall[]} calls
 * @param {Usage} entry
 */
function isSumOf(calls, { inputTokens, outputTokens, totalTokens }) {
  const input = calls.reduce((sum, call) => sum + (call.inputTokens ?? 0), 0);
  const output = calls.reduce((sum, call) => sum + (call.outputTokens ?? 0), 0);
  if (inputTokens === undefined && outputTokens === undefined) return totalTokens === input + output;
  return (inputTokens ?? input) === input && (outputTokens ?? output) === output;
}
