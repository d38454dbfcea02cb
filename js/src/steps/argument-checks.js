// Validates the arguments of `run.step`, `tool`, `sleep`, `inbox`, `call` and `defer`, and converts them to their
// internal form. It does the same for the tokens of `step.usage`, and for the `expiresAt` of an interrupt. Each
// function throws for an invalid argument. The parameters `method` and `what` name the method and the argument in the
// error message.
import { agentOf, isDeclared } from "../client/typed-agent.js";
import { isObject } from "../json.js";
import { checkCount, checkDuration, checkName, limitOf, timeoutOf, optionError } from "../options/value-checks.js";
import { checkOptions, listOf, rejectUnknown, warnOfOptions, warnOfUnknown } from "../options/option-checks.js";
import { sharedSignal } from "../platform/abort-signals.js";
import { plainJson } from "../value-codec.js";
/** @import { Attempt, Clock, Json, StepOptions, Usage } from "../types.js" */
/** @import { Awaited } from "./wait-steps.js" */

/** A duration of more than 31 years is probably a timestamp, which should have been a Date. */
const longestMs = 1e12;
const endStatuses = ["completed", "waiting", "cancelled", "failed", "lost"];

/** @param {unknown} value */
const isAbsent = (value) => value === undefined || value === null;

/**
 * Checks the name and the function of a step. It returns a function that calls `fn` with the `step` of an attempt.
 * @param {string} method
 * @param {string} what
 * @param {unknown} name
 * @param {unknown} fn
 * @returns {(attempt: Attempt) => any}
 */
export function workOf(method, what, name, fn) {
  if (typeof name !== "string" || name === "" || typeof fn !== "function")
    throw new TypeError(`${method}: give ${what} and a function`);
  if (/GeneratorFunction/.test(Object.prototype.toString.call(fn)))
    throw new TypeError(
      `${method}: a generator function would never run. Use \`step.text\` and \`step.emit\` instead of \`yield\``,
    );
  return (attempt) => fn(attempt.step);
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
 * @param {Clock} clock the run's clock, on which `until` is a time. `fromWall` converts the time of a Date to it
 * @param {unknown[]} extra the arguments after the time. `sleep` has no options, and warns of them
 * @returns {Awaited}
 */
export function sleepOf(time, clock, extra) {
  warnOfOptions("sleep", extra, "Its time is in milliseconds, and a race ends it early");
  if (typeof time === "number") return { until: clock.after(timeLeftOf("the duration of sleep", time)) };
  if (!(time instanceof Date) || Number.isNaN(time.getTime()))
    throw optionError("the second argument of sleep", "a number of milliseconds or a Date", time);
  return { until: Math.max(clock.fromWall(time.getTime()), 0) };
}

/**
 * Checks the options of `inbox`, and returns what the step waits for. If `until` is undefined, the step does not wait.
 * If it is Infinity, the step waits without a deadline, which is the default for an inbox with a signal.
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
  const waitMs = given.waitMs ?? (signal ? Infinity : 0);
  if (waitMs === Infinity) return { inbox: true, signal, until: waitMs };
  const ms = timeLeftOf("waitMs", waitMs);
  return { inbox: true, signal, until: ms === 0 ? undefined : clock.after(ms) };
}

/**
 * Checks the arguments of `call`, and returns the child run that the step waits for.
 * @param {unknown} input
 * @param {unknown} options
 * @returns {Awaited}
 */
export function callOf(input, options) {
  const { timeoutMs, ...others } = optionsOf("call", "the third argument of call", options ?? {});
  return { call: { ...childOf("call", input, others), timeoutMs: timeoutOf("timeoutMs", timeoutMs) } };
}

/**
 * Checks the arguments of `defer`, and returns the child run. The child starts only if its caller ends with one of the
 * statuses in `on`. If `on` is undefined, any status will do.
 * @param {unknown} input
 * @param {unknown} options
 * @returns {Awaited}
 */
export function deferOf(input, options) {
  if (options === undefined && looksLikeDeferOptions(input))
    throw new TypeError("defer: give the options as the third argument, after the input");
  const { on, ...others } = optionsOf("defer", "the third argument of defer", options ?? {});
  if (!isAbsent(on) && !isStatusList(on))
    throw optionError("on", `a list with one or more of ${listOf(endStatuses)}`, on);
  const child = childOf("defer", input, others);
  return { call: { ...child, defer: { on: isAbsent(on) ? undefined : [...new Set(/** @type {string[]} */ (on))] } } };
}

/** @param {any} input */
function looksLikeDeferOptions(input) {
  const on = input?.on;
  return Array.isArray(on) && endStatuses.includes(on[0]);
}

/** @param {unknown} value */
const isStatusList = (value) =>
  Array.isArray(value) && value.length > 0 && value.every((status) => endStatuses.includes(status));

/**
 * Checks what `call` and `defer` share. It copies the input, because the agent may change it before it is sent.
 * @param {string} method
 * @param {unknown} input
 * @param {Json} options
 */
function childOf(method, input, { agent, limit, metadata }) {
  // `isDeclared` finds the declaration of a typed agent, which the caller has passed instead of the input.
  if (isDeclared(input))
    throw new TypeError(`${method}: give the agent as an option, as in ${method}(name, input, { agent })`);
  const what = `the input of ${method}`;
  if (typeof input === "function")
    throw new TypeError(`${method}: give an input, and serve the function as the child's agent`);
  return {
    input: objectOf(what, plainJson(what, input ?? {})),
    agent: agentOf(agent),
    limit: limitOf(limit ?? undefined),
    metadata: isAbsent(metadata) ? undefined : objectOf("metadata", plainJson("metadata", metadata)),
  };
}

/**
 * Rejects unknown options. Otherwise `{ wait: 5000 }` would not wait, and nobody would learn why.
 * @param {import("../options/option-names.js").OptionsOwner} owner
 * @param {string} what
 * @param {unknown} value
 */
function optionsOf(owner, what, value) {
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
function objectOf(what, value) {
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

/**
 * Checks the tokens that a step reports.
 * @param {any} usage
 * @returns {Usage}
 */
export function usageOf(usage) {
  if (!isObject(usage)) throw optionError("the argument of usage", "an object with model and inputTokens", usage);
  const given = Object.entries(usage).filter(([, value]) => value !== undefined && value !== null);
  for (const [name, value] of given) {
    if (name === "provider" || name === "model") checkName(`usage.${name}`, value);
    else if (!Number.isSafeInteger(value) || value < 0)
      throw optionError(`usage.${name}`, "a whole number that is 0 or more", value);
  }
  // Only warn of an unknown field. The model has replied already, and an error would lose the reply.
  warnOfUnknown("usage", usage);
  return Object.fromEntries(given);
}

/**
 * Matches strings that `Date` would misread: it takes "3600" for a year, and "01.02.2030" for the second of January.
 */
const misreadDate = /^\s*(?:[\d.]+\s*$|\d{1,2}[.-]\s*\d{1,2}[.-])/;

/**
 * Returns the time at which an interrupt expires, in the format of AG-UI.
 * @param {unknown} expiresAt
 */
export function expiryOf(expiresAt) {
  if (expiresAt === undefined || expiresAt === null) return undefined;
  const date = typeof expiresAt === "string" && !misreadDate.test(expiresAt) ? new Date(expiresAt) : expiresAt;
  if (!(date instanceof Date) || Number.isNaN(date.getTime()))
    throw optionError("expiresAt", "a Date, or a time in ISO 8601", expiresAt);
  return date.toISOString();
}
