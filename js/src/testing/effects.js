// In a crash test, an agent reports each side effect with `effect(name, key)`. Reports with the same idempotency key
// count as one effect, because a real service would deduplicate them. This file collects the reports of one trial,
// which is one execution of the agent with at most one crash. The test compares them with those of a trial without a
// crash.
import { currentMarks, scopeAt } from "../runtime/async-context.js";
import { CallSite } from "./call-site.js";
/** @import { Scope, StepCall } from "../types.js" */
/** @import { CrashingHost } from "./crashing-host.js" */

/**
 * @typedef {Object} Reported one call of `effect`
 * @property {string} name
 * @property {string | undefined} key
 * @property {CrashingHost} host
 * @property {Scope | undefined} scope the code that has reported it: the agent, or the function of a step
 * @property {CallSite} line
 */

/** What the hosts of one trial have done to the world. */
export class Effects {
  /** @type {Reported[]} */
  #all = [];

  /**
   * Records an effect, unless its host has died.
   * @param {CrashingHost} host
   * @param {unknown} name
   * @param {unknown} key
   */
  add(host, name, key) {
    if (typeof name !== "string" || name === "")
      throw new TypeError("effect: give a name, and the idempotency key if the effect has one");
    if (host.signal.aborted) return;
    // The async context has a "mark" for each scope around the caller. The last one is that of the innermost scope.
    this.#all.push({ name, key: keyText(key), host, scope: scopeAt(currentMarks().at(-1)), line: new CallSite() });
  }

  get names() {
    return this.#all.map(({ name }) => name);
  }

  /**
   * Returns one key for each time that an effect has happened. An effect without a key has the empty string.
   * @param {string} name
   */
  keysOf(name) {
    const keys = this.#named(name).map(({ key }) => key);
    return [
      ...new Set(keys.filter((key) => key !== undefined)),
      ...keys.filter((key) => key === undefined).map(() => ""),
    ];
  }

  /**
   * Returns the line of the user's program that has last reported an effect.
   * @param {string} name
   */
  lineOf(name) {
    return this.#named(name).at(-1)?.line;
  }

  /** The names of the effects of the steps that a crash has interrupted. */
  get ofInterruptedSteps() {
    return this.#all
      .filter(({ host, scope }) => host.interrupted.some((stepCall) => isInside(scope, stepCall)))
      .map(({ name }) => name);
  }

  /** The names of the effects that the dead host and the new one have reported from the same line and step name. */
  get ofBothHosts() {
    const sourceOf = (/** @type {Reported} */ one) =>
      JSON.stringify([one.name, String(one.line), stepOf(one)?.replace(/#\d+/g, "")]);
    const ofDeadHost = new Set(this.#all.filter(({ host }) => host.signal.aborted).map(sourceOf));
    return this.#all.filter((one) => !one.host.signal.aborted && ofDeadHost.has(sourceOf(one))).map(({ name }) => name);
  }

  /**
   * Explains why the new host has repeated an effect of the dead one, if it has.
   * @param {string} name
   */
  explainRepeat(name) {
    const reported = this.#named(name);
    // Another host has reported the effect from the same step and line, and no common key deduplicates the two.
    const repeats = (/** @type {Reported} */ later, /** @type {Reported} */ first) =>
      later.host !== first.host &&
      stepOf(later) === stepOf(first) &&
      String(later.line) === String(first.line) &&
      (first.key === undefined || later.key !== first.key);
    const first = reported.findLast((one) => one.host.signal.aborted && reported.some((later) => repeats(later, one)));
    if (!first) return undefined;
    const { line, key } = first;
    const step = stepOf(first);
    if (step === undefined)
      return { line, advice: "It is outside steps, so each host repeats it. Put it into a step." };
    if (key === undefined)
      return {
        line,
        advice: `It has no key, so the step ${step} repeats it. Pass the step's key, or set repeat: false.`,
      };
    return { line, advice: `Its key changes when the step ${step} runs again. Use the step's key.` };
  }

  /** @param {string} name */
  #named(name) {
    return this.#all.filter((reported) => reported.name === name);
  }
}

/** @param {unknown} key */
function keyText(key) {
  if (key === undefined || key === null) return undefined;
  return typeof key === "object" ? JSON.stringify(key) : String(key);
}

/**
 * Returns the name of the step that has reported an effect, or undefined outside steps. `scope.outer` is the step whose
 * function the scope is, and `scope.outer.parent` is the scope that has called that step.
 * @param {Reported} reported
 */
const stepOf = ({ scope }) => scope?.outer?.name;

/**
 * Reports whether a scope is the function of a step, or is inside that function.
 * @param {Reported["scope"]} scope
 * @param {StepCall} stepCall
 * @returns {boolean}
 */
function isInside(scope, stepCall) {
  const outer = scope?.outer;
  return (
    outer !== undefined &&
    ((outer.parent === stepCall.scope && outer.name === stepCall.name) || isInside(outer.parent, stepCall))
  );
}
