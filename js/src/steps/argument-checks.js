// Validates the arguments of `run.step`, `tool`, `sleep` and `inbox`, and converts them to their internal form. For
// example, the 4000 of `run.sleep("bake", 4000)` becomes { until }, a time of the run's clock.
//
// Each function throws for an invalid argument. `method` and `what` name the method and the argument in the message.
import { isObject } from "../json.js";
import { checkCount, checkDuration, timeoutOf, optionError } from "../options/value-checks.js";
import { checkOptions, rejectUnknown, rejectOptions } from "../options/option-checks.js";
import { sharedSignal } from "../platform/abort-signals.js";
import { longestPollMs } from "./inbox-race-check.js";
/** @import { Clock, Json, StepOptions } from "../types.js" */
/** @import { Awaited } from "./wait-steps.js" */

/** A duration of more than 31 years is probably a timestamp, which should have been a Date. */
const longestMs = 1e12;

/** @param {unknown} value */
export const isAbsent = (value) => value === undefined || value === null;

/**
 * @param {string} method
 * @param {string} what
 * @param {unknown} name
 * @param {unknown} fn
 */
export function checkStepArguments(method, what, name, fn) {
  if (typeof name !== "string" || name === "" || typeof fn !== "function")
    throw new TypeError(`${method}: give ${what} and a function`);
  if (/GeneratorFunction/.test(Object.prototype.toString.call(fn)))
    throw new TypeError(
      `${method}: a generator function would never run. Use \`step.text\` and \`step.emit\` instead of \`yield\``,
    );
}

/**
 * Returns the name of a step, after checking it.
 * @param {string} method
 * @param {unknown} name
 */
export function nameOf(method, name) {
  if (typeof name !== "string" || name === "") throw new TypeError(`${method}: give a name`);
  return name;
}

/**
 * Checks the options of `step` or `tool`, and adds the defaults.
 * @param {"step" | "tool"} method
 * @param {StepOptions | undefined} options
 */
export function stepOptionsOf(method, options) {
  const repeat = options?.repeat ?? true;
  if (typeof repeat !== "boolean" || typeof (options ?? {}) !== "object")
    throw new TypeError("the options of a step must be an object with repeat (true or false), timeoutMs or retry");
  checkOptions(method, options);
  const timeoutMs = timeoutOf("timeoutMs", options?.timeoutMs);
  if (isAbsent(options?.retry)) return { repeat, timeoutMs };
  const { attempts, delayMs, when } = optionsOf("the retry of a step", "retry", options?.retry);
  if (!isAbsent(when) && typeof when !== "function") throw optionError("retry.when", "a function", when);
  if (attempts !== Infinity) checkCount("retry.attempts", attempts);
  return { repeat, timeoutMs, retry: { attempts, when, delayMs: durationOf("retry.delayMs", delayMs ?? 1000) } };
}

/**
 * Checks the arguments of `sleep`, and returns the time that the step waits for.
 * @param {unknown} time
 * @param {Clock} clock
 * @param {unknown[]} extra the arguments after the time. `sleep` has no options, and warns of them
 * @returns {Awaited}
 */
export function sleepOf(time, clock, extra) {
  rejectOptions("sleep", extra, "Its time is in milliseconds, and a race ends it early");
  if (typeof time === "number") return { until: clock.after(timeLeftOf("the duration of sleep", time)) };
  if (!(time instanceof Date) || Number.isNaN(time.getTime()))
    throw optionError("the second argument of sleep", "a number of milliseconds or a Date", time);
  return { until: Math.max(clock.fromWall(time.getTime()), 0) };
}

/**
 * Checks the options of `inbox`, and returns what the step waits for.
 * @param {unknown} options
 * @param {Clock} clock
 * @returns {Awaited}
 */
export function inboxOf(options, clock) {
  const given = optionsOf("inbox", "the second argument of inbox", options ?? {});
  if (given.signal && typeof given.signal.addEventListener !== "function")
    throw optionError("signal", "an AbortSignal", given.signal);
  // Many inboxes can use one signal. With `sharedSignal`, they add only one listener to it.
  const signal = sharedSignal(given.signal || undefined);
  // By default, an inbox with a signal waits until that aborts, and one without a signal does not wait.
  const waitMs = given.waitMs ?? (signal ? Infinity : 0);
  return { inbox: true, signal, until: deadlineOf(waitMs, clock), polls: waitMs <= longestPollMs };
}

/**
 * Returns when an inbox stops waiting, or undefined if it does not wait at all.
 * @param {number} waitMs
 * @param {Clock} clock
 */
function deadlineOf(waitMs, clock) {
  if (waitMs === Infinity) return Infinity;
  const ms = timeLeftOf("waitMs", waitMs);
  return ms === 0 ? undefined : clock.after(ms);
}

/**
 * Rejects unknown options. Otherwise `{ wait: 5000 }` would not wait, and nobody would learn why.
 * @param {import("../options/option-names.js").OptionsOwner} owner
 * @param {string} what
 * @param {unknown} value
 */
export function optionsOf(owner, what, value) {
  if (value instanceof Date) throw optionError(what, "an object with options", value);
  const options = objectOf(what, value);
  rejectUnknown(owner, options);
  return options;
}

/**
 * @param {string} what
 * @param {unknown} value
 * @returns {Json}
 */
export function objectOf(what, value) {
  if (!isObject(value)) throw optionError(what, "an object", value);
  return value;
}

/**
 * Treats a negative duration as 0. A later host can get one from `deadline - Date.now()`, and must still find its step.
 * @param {string} what
 * @param {number} ms
 */
const timeLeftOf = (what, ms) => (typeof ms === "number" && ms < 0 ? 0 : durationOf(what, ms));

/**
 * @param {string} what
 * @param {number} ms
 */
function durationOf(what, ms) {
  checkDuration(what, ms);
  if (ms >= longestMs) throw optionError(what, "a finite number of milliseconds from now, and no time since 1970", ms);
  return ms;
}
