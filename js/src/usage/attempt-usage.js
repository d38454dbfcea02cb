// Counts the model calls of one attempt of a step.
//
// The hook of the AI SDK (ai-sdk-hook.js) counts a call by itself. The step's function may report the same call with
// `step.usage`, and it must count once. So a report is dropped if it has the same input and output tokens as calls
// that the hook has counted in this attempt, and that no other report has matched.
import { checkedUsage } from "./step-usage-check.js";
/** @import { Report } from "./call-meter.js" */
/** @import { RunUsage } from "./run-usage.js" */

/** @typedef {{ operation: string, inputTokens?: number, outputTokens?: number }} HookedCall as the SDK counts it */

export class AttemptUsage {
  #run;
  #step;
  /** @type {HookedCall[]} */
  #unmatched = [];

  /**
   * @param {RunUsage} run
   * @param {string} step its full name
   */
  constructor(run, step) {
    this.#run = run;
    this.#step = step;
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
    this.#unmatched.push(call);
  }

  /**
   * Implements `step.usage`.
   * @param {unknown} given
   */
  report(given) {
    const entry = checkedUsage(given);
    const calls = this.#unmatched;
    // The SDK gives the tokens of one call, and those of all calls of one operation, such as `generateText`.
    const candidates = [
      ...calls.map((call) => [call]),
      ...calls.map(({ operation }) => calls.filter((call) => call.operation === operation)),
      calls,
    ];
    const matched = candidates.find(
      (some) =>
        some.length > 0 &&
        /** @type {const} */ (["inputTokens", "outputTokens"]).every(
          (kind) => some.reduce((sum, call) => sum + (call[kind] ?? 0), 0) === (entry[kind] ?? 0),
        ),
    );
    if (matched) this.#unmatched = calls.filter((call) => !matched.includes(call));
    else this.#run.add(this.#step, entry);
  }
}
