// A crash test compares each trial, which is one execution of the agent, with a trial without a crash. This file finds
// the first difference between their reports, and describes it for the error message. It compares the runs (status,
// result, transcript and interrupts), and then the side effects that the agent has reported with their idempotency
// keys.
//
// In all functions, `got` is from the trial under test, and `wanted` is from the trial that `baseline` names.
import { isDeepStrictEqual } from "node:util";
/** @import { Report, RunReport } from "./trial-report.js" */

/** @typedef {{ text: string, advice?: string }} Difference */

/** A longer value is cut in a message. */
const maxChars = 300;

/**
 * Returns the first difference between two trials, if any.
 * @param {Report} got
 * @param {Report} wanted
 * @param {string} baseline names the trial of `wanted` in a message, such as "without a crash"
 * @param {(name: string) => boolean} hasFixedKeys whether each run without a crash gives an effect the same keys
 * @returns {Difference | undefined}
 */
export function differenceOf(got, wanted, baseline, hasFixedKeys) {
  // A step with `repeat: false` that a crash has interrupted may change the outcome. Only a repeated effect is a
  // mistake.
  if (got.interrupted) {
    const name = got.effects.ofInterruptedSteps.find(
      (name) => got.effects.keysOf(name).length > wanted.effects.keysOf(name).length,
    );
    const advice =
      "The crash has interrupted a step with repeat: false, and the agent has done its work again. Nobody knows whether such a step had its effect.";
    return name === undefined ? undefined : { text: countDifference(name, got, wanted, baseline), advice };
  }
  const text = differenceInRuns(got.runs, wanted.runs, baseline);
  const difference = text ? { text } : differenceInEffects(got, wanted, baseline, hasFixedKeys);
  if (!difference || difference.advice) return difference;
  const divergence = wanted.runs
    .map((run) => divergenceOf(got.runs.find(({ who }) => who === run.who) ?? run, run, baseline))
    .find(Boolean);
  return divergence ? { text: `${difference.text}\n${divergence}` } : difference;
}

/**
 * Names the first step at which two runs take different ways. The mistake is in that step, or in the code before it.
 * @param {RunReport} got
 * @param {RunReport} wanted
 * @param {string} baseline
 */
function divergenceOf(got, wanted, baseline) {
  const isOrdered = !got.hasParallelSteps && !wanted.hasParallelSteps;
  const lacks = (/** @type {RunReport} */ { steps }, /** @type {string} */ name) =>
    !steps.some(({ step }) => step === name);
  const left = [...wanted.steps];
  // A step's result may be a time or an id. So a different result is reported only if all calls are the same.
  let resultDifference;
  for (const { step, line, value } of got.steps) {
    const at = left.findIndex((other) => other.step === step);
    if (at < 0 || (at > 0 && isOrdered)) {
      const other = isOrdered ? left[0] : left.find((other) => lacks(got, other.step));
      return `The agent calls the step ${step}${line}, but ${other ? `the step ${other.step}${other.line}` : "not"} ${baseline}.`;
    }
    const [other] = left.splice(at, 1);
    // The steps of an adapter have no line, and their results contain times.
    if (line && value !== other.value)
      resultDifference ??= `The step ${step}${line} returns ${cut(value ?? "nothing")}, but ${cut(other.value ?? "nothing")} ${baseline}.`;
  }
  return left.length > 0
    ? `The agent does not call the step ${left[0].step}${left[0].line}, but it does ${baseline}.`
    : resultDifference;
}

/**
 * Returns the keys of an effect in a form that two trials can share.
 * @param {Report} report
 * @param {string} name
 */
export const keysIn = ({ effects, withoutIds }, name) => withoutIds(effects.keysOf(name)).sort();

/**
 * @param {RunReport[]} got
 * @param {RunReport[]} wanted
 * @param {string} baseline
 */
function differenceInRuns(got, wanted, baseline) {
  const left = [...got];
  for (const run of wanted) {
    const at = left.findIndex(({ who }) => who === run.who);
    if (at < 0) return `The test lacks ${cut(run.who)}, which exists ${baseline}.`;
    const text = differenceInRun(left.splice(at, 1)[0], run, baseline);
    if (text) return run.who ? `In ${cut(run.who)}: ${text}` : text;
  }
  return left.length > 0 ? `The test has ${cut(left[0].who)}, which does not exist ${baseline}.` : undefined;
}

/**
 * @param {RunReport} got
 * @param {RunReport} wanted
 * @param {string} baseline
 */
function differenceInRun(got, wanted, baseline) {
  const statusOf = (/** @type {RunReport} */ { status, error }) => (error ? `${status} (${cut(error)})` : status);
  if (got.status !== wanted.status || got.code !== wanted.code)
    return `The status is ${statusOf(got)}, but ${statusOf(wanted)} ${baseline}.`;
  const [path, value, other] = firstChange(got.result, wanted.result) ?? [];
  if (path !== undefined)
    return `The result${path && ` at ${path}`} is ${printed(value)}, but ${printed(other)} ${baseline}.`;

  const lacking = without(wanted.transcript, got.transcript);
  const additional = without(got.transcript, wanted.transcript);
  const changed = (/** @type {number} */ at, /** @type {unknown} */ message) =>
    `Message ${at + 1} of the transcript is ${printed(got.transcript[at])}, but ${printed(message)} ${baseline}.`;
  if (lacking.length > 0 && additional.length > 0) return changed(got.transcript.indexOf(additional[0]), lacking[0]);
  if (lacking.length > 0) return `The transcript lacks the message ${printed(lacking[0])}.`;
  if (additional.length > 0) return `The transcript has the additional message ${printed(additional[0])}.`;
  const moved = got.transcript.findIndex((message, at) => !isDeepStrictEqual(message, wanted.transcript[at]));
  if (moved >= 0 && !got.hasParallelSteps && !wanted.hasParallelSteps) return changed(moved, wanted.transcript[moved]);

  const hasSameInterrupts =
    got.interrupts.length === wanted.interrupts.length && without(got.interrupts, wanted.interrupts).length === 0;
  if (hasSameInterrupts) return undefined;
  return `The interrupts are ${printed(got.interrupts)}, but ${printed(wanted.interrupts)} ${baseline}.`;
}

/** @type {typeof differenceOf} */
function differenceInEffects(got, wanted, baseline, hasFixedKeys) {
  for (const name of new Set([...wanted.effects.names, ...got.effects.names])) {
    const [keys, others] = [keysIn(got, name), keysIn(wanted, name)];
    const repeat = keys.length > others.length ? got.effects.explainRepeat(name) : undefined;
    if (keys.length !== others.length)
      return { text: countDifference(name, got, wanted, baseline, repeat?.line), advice: repeat?.advice };
    const [key] = without(keys, others);
    const [other] = without(others, keys);
    if (key !== undefined && hasFixedKeys(name))
      return {
        text: `The effect "${name}"${got.effects.lineOf(name)} has the key ${printed(key)}, but ${printed(other)} ${baseline}.`,
      };
  }
}

/**
 * Says how often an effect happens in each of the two trials.
 * @param {string} name of an effect
 * @param {Report} got
 * @param {Report} wanted
 * @param {string} baseline
 */
function countDifference(name, got, wanted, baseline, line = got.effects.lineOf(name) ?? wanted.effects.lineOf(name)) {
  const [times, others] = [got, wanted]
    .map(({ effects }) => effects.keysOf(name).length)
    .map((count) => `${count} time${count === 1 ? "" : "s"}`);
  return `The effect "${name}"${line} happens ${times}, but ${others} ${baseline}.`;
}

/**
 * Returns the path of the first field in which two JSON values differ, and both its values.
 * @param {any} got
 * @param {any} wanted
 * @returns {[string, unknown, unknown] | undefined}
 */
function firstChange(got, wanted, path = "") {
  if (isDeepStrictEqual(got, wanted)) return undefined;
  const areAlike =
    [got, wanted].every((value) => typeof value === "object" && value !== null) &&
    Array.isArray(got) === Array.isArray(wanted);
  if (!areAlike) return [path, got, wanted];
  const name = Object.keys({ ...wanted, ...got }).find((name) => !isDeepStrictEqual(got[name], wanted[name]));
  if (name === undefined) return [path, got, wanted];
  return firstChange(got[name], wanted[name], path + (Array.isArray(got) ? `[${name}]` : `.${name}`));
}

/**
 * Returns `values` without `others`. Each of the others removes only one equal value.
 * @template T
 * @param {T[]} values
 * @param {T[]} others
 */
function without(values, others) {
  const left = [...others];
  return values.filter((value) => {
    const at = left.findIndex((other) => isDeepStrictEqual(value, other));
    if (at >= 0) left.splice(at, 1);
    return at < 0;
  });
}

/**
 * Keeps both ends of a text, because texts often differ at their end.
 * @param {string} text
 */
const cut = (text) => (text.length > maxChars ? `${text.slice(0, maxChars / 2)}…${text.slice(-maxChars / 2)}` : text);

/** @param {unknown} value */
const printed = (value) => cut(JSON.stringify(value) ?? "undefined");
