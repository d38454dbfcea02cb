// The option `summarize` of `serve`, with which an agent gets a summary instead of the older messages of a long chat.
import { checkCount, optionError } from "../options/value-checks.js";
import { checkOptions } from "../options/option-checks.js";
import { isSource } from "../event-sources/source-iteration.js";
import { executionSymbol } from "../steps/scope.js";
/** @import { Json, Summarize } from "../types.js" */

/**
 * Throws unless the option is absent or complete.
 * @param {Summarize | null | undefined} options
 */
export function checkSummarize(options) {
  if (options === undefined || options === null) return;
  if (typeof options !== "object") throw optionError("summarize", "an object with aboveChars and write", options);
  const { aboveChars, keepChars = 0, write } = checkOptions("summarize", options);
  checkCount("summarize.aboveChars", aboveChars);
  if (!Number.isInteger(keepChars) || keepChars < 0 || keepChars >= aboveChars)
    throw optionError("summarize.keepChars", "a whole number from 0 that is below aboveChars", keepChars);
  if (typeof write !== "function") throw optionError("summarize.write", "a function", write);
}

/**
 * Wraps an agent so that it gets the summarized conversation, if the option is set.
 * @param {(run: any) => any} agent
 * @param {Summarize | undefined} options
 * @param {Json[]} [claimed] the summarized conversation, if the cluster has sent it when this host claimed the run
 * @returns {typeof agent}
 */
export function summarizing(agent, options, claimed) {
  if (!options) return agent;
  return async (run) => {
    run.messages = await run[executionSymbol].summarize(options, claimed);
    const result = await agent(run);
    // A source is a stream or a list of events, which an agent without steps returns.
    if (isSource(result))
      throw new TypeError(
        "runlog: summarize needs an agent with steps, but this one returns events. Use `invoke` of an adapter",
      );
    return result;
  };
}
