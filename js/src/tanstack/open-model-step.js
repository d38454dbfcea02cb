// A step normally ends when its function returns. But TanStack's `chat` reads a model's reply chunk by chunk, outside
// any such function. So the function of a model step returns a promise that stays pending, and the code that reads the
// reply settles it at the end.
import { withTexts } from "../records/text-deduplication.js";
import { StepFailed } from "../steps/errors.js";
import { TanstackReport } from "../usage/tanstack-report.js";
/** @import { AgentLoopSteps } from "../steps/agent-loop-steps.js" */
/** @import { Attempt } from "../types.js" */

/**
 * @typedef {Object} OpenStep a step that stays open while `chat` pulls the chunks of the reply. `end` and `fail` finish
 *   it, and resolve when its record is stored
 * @property {Attempt} attempt
 * @property {(chunks: any[]) => Promise<unknown>} end
 * @property {(error: unknown) => Promise<unknown>} fail
 */

/**
 * Begins the step of a model call. It returns the stored chunks if an earlier host has finished that step. Otherwise
 * it returns the open step, which the caller must end.
 * @param {AgentLoopSteps} steps
 * @param {any} adapter
 * @returns {Promise<any[] | OpenStep>}
 */
export async function beginModelStep(steps, adapter) {
  const { signal } = steps;
  for (;;) {
    signal.throwIfAborted();
    try {
      return await beginOnce(steps, adapter, signal);
    } catch (error) {
      // This model call has failed on an earlier host, and its step replays that failure. The loop goes on with the
      // next model step, which is the call that `chat` made after the failure, or a new one.
      if (!(error instanceof StepFailed)) throw error;
    }
  }
}

/**
 * @param {AgentLoopSteps} steps
 * @param {any} adapter
 * @param {AbortSignal} signal
 * @returns {Promise<any[] | OpenStep>}
 */
function beginOnce(steps, adapter, signal) {
  return new Promise((resolve, reject) => {
    // The function of the step. It is not called if an earlier host has finished the step.
    const stayOpen = (/** @type {Attempt} */ attempt) =>
      new Promise((succeed, fail) => {
        resolve({
          attempt,
          end(chunks) {
            // If the record would be too large, `fitted` replaces long texts with references to the step's events.
            succeed(attempt.fitted(chunks));
            return stored;
          },
          fail(error) {
            fail(error);
            return stored.catch(() => {});
          },
        });
      });
    /** @type {Promise<any[]>} */
    const stored = steps.model(stayOpen, {
      streams: true, // code outside the step sees its progress
      pulled: true, // the step advances only while `chat` reads
      recall: withTexts, // restores the texts that `fitted` has replaced
      endsWith: signal,
      usageOf(chunks) {
        const report = new TanstackReport(adapter);
        for (const chunk of chunks) report.add(chunk);
        return report.entries();
      },
    });
    stored.then(resolve, reject);
  });
}
