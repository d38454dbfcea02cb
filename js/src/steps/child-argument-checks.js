// Validates the arguments of the two steps that create a child run, `run.call(name, input, options)` and
// `run.defer(name, input, options)`, and converts them to their internal form.
import { agentOf, isDeclared } from "../client/typed-agent.js";
import { listOf } from "../options/option-checks.js";
import { limitOf, optionError, timeoutOf } from "../options/value-checks.js";
import { plainJson } from "../value-codec.js";
import { isAbsent, objectOf, optionsOf } from "./argument-checks.js";
/** @import { Json } from "../types.js" */
/** @import { Awaited } from "./wait-steps.js" */

const endStatuses = ["completed", "waiting", "cancelled", "failed", "lost"];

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
