// Counts the model calls of an adapter of TanStack AI. The library has no hook that sees all calls of a process. So
// `invoke` counts those of its own adapter, and a tool wraps its adapter with `counted`.
import { optionError } from "../options/value-checks.js";
import { scopeAt } from "../runtime/async-context.js";
import { markSymbol } from "../steps/scope.js";
import { TanstackReport } from "../usage/tanstack-report.js";
import { errorOf, withMethods } from "./adapter-stream.js";
/** @import { AttemptUsage } from "../usage/attempt-usage.js" */

/**
 * Returns an adapter whose calls count for a step. tanstack.d.ts describes it.
 * @param {any} step
 * @param {any} adapter
 */
export function counted(step, adapter) {
  if (typeof adapter?.chatStream !== "function")
    throw optionError("the second argument of counted", "a text adapter of TanStack AI", typeof adapter);
  if (step === undefined) return adapter; // the tool runs without `invoke`
  const usage = scopeAt(step?.[markSymbol])?.usage;
  if (!usage) throw optionError("the first argument of counted", "the step that a tool gets", typeof step);
  return withMethods(adapter, {
    chatStream: (/** @type {any} */ options) => metered(usage, adapter, options, () => adapter.chatStream(options)),
    structuredOutput: (/** @type {any} */ options) => meteredOutput(usage, adapter, options),
    structuredOutputStream:
      adapter.structuredOutputStream &&
      ((/** @type {any} */ options) =>
        metered(usage, adapter, options.chatOptions, () => adapter.structuredOutputStream(options))),
  });
}

/**
 * Yields the chunks of one call, and counts it.
 * @param {AttemptUsage} usage
 * @param {any} adapter
 * @param {any} options of the call
 * @param {() => AsyncIterable<any>} send
 */
export async function* metered(usage, adapter, options, send) {
  const report = new TanstackReport(adapter, options);
  const meter = usage.begin(report);
  let hasFinished = false;
  try {
    for await (const chunk of send()) {
      meter.add(chunk);
      // The counts can come in a later end, so the call ends with the stream.
      hasFinished ||= chunk.type === "RUN_FINISHED";
      if (chunk.type === "RUN_ERROR" && !report.hasOutput && !report.hasCounts) meter.reject(errorOf(chunk).status);
      yield chunk;
    }
  } finally {
    if (hasFinished) meter.finish();
    else meter.cut();
  }
}

/**
 * Makes a call without a stream, and counts it.
 * @param {AttemptUsage} usage
 * @param {any} adapter
 * @param {any} options of `structuredOutput`
 */
async function meteredOutput(usage, adapter, options) {
  const meter = usage.begin(new TanstackReport(adapter, options.chatOptions));
  try {
    const result = await adapter.structuredOutput(options);
    meter.add({ usage: result.usage });
    meter.finish();
    return result;
  } catch (/** @type {any} */ error) {
    meter.add({ usage: error?.usage });
    meter.reject(error?.status);
    throw error;
  }
}
