// Checks the options of `fetchFor`, and fills in their defaults.
import { checkOptions } from "../options/option-checks.js";
import { flagOf, optionError } from "../options/value-checks.js";
import { stepOptionsOf } from "../steps/argument-checks.js";

const defaultRetry = { attempts: 5, delayMs: 500 };

/** @param {import("../../models.js").DurableFetchOptions} [options] */
export function readOptions(options) {
  const given = checkOptions("fetchFor", options);
  const { fetch: customFetch, retry, timeoutMs: limit, silent, storeInstructions, mayRepeat = [] } = given;
  if (!Array.isArray(mayRepeat) || mayRepeat.some((name) => typeof name !== "string"))
    throw optionError("mayRepeat", "an array with names of tools", mayRepeat);
  if (customFetch !== undefined && typeof customFetch !== "function")
    throw optionError("fetch", "a function", customFetch);
  if (/** @type {any} */ (retry)?.when !== undefined)
    throw new TypeError("runlog: the retry of fetchFor takes only attempts and delayMs");
  const checked = stepOptionsOf("step", { retry, timeoutMs: limit });
  const flags = {
    silent: flagOf("silent", silent) ?? false,
    storeInstructions: flagOf("storeInstructions", storeInstructions),
  };
  const settings = { ...defaultRetry, ...checked.retry, timeoutMs: checked.timeoutMs, mayRepeat, ...flags };
  // `checked.retry` can have the default delay of steps, which must not replace that of model requests.
  if (retry?.delayMs === undefined) settings.delayMs = defaultRetry.delayMs;
  return { customFetch, settings };
}
