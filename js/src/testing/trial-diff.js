// A crash test compares each trial, which is one execution of the agent, with a trial without a crash. This file finds
// the first difference between their reports, and describes it for the error message. It compares the runs (status,
// result, transcript and interrupts), and then the side effects that the agent has reported with their idempotency
// keys.
//
// A `line` is a location in the user's code, or empty.
import { isDeepStrictEqual } from "node:util";
import { cut, firstDifference, printed, without } from "./value-diff.js";
/** @import { Report, RunReport } from "./trial-report.js" */

/** @typedef {{ text: string, advice?: string }} Difference */
/** @typedef {RunReport["steps"][number]} ReportedStep */

/**
 * Returns the first difference between two trials, if any.
 * @param {Report} got
 * @param {Report} wanted
 * @param {string} baseline names the trial of `wanted` in a message, such as "without a crash"
 * @param {(name: string) => boolean} hasFixedKeys whether each run without a crash gives an effect the same keys
 * @returns {Difference | undefined}
 */
export function differenceOf(got, wanted, baseline, hasFixedKeys) {
  if (got.interrupted) return repeatAfterInterruption(got, wanted, baseline);
  const text = differenceInRuns(got.runs, wanted.runs, baseline);
  const difference = text ? { text } : differenceInEffects(got, wanted, baseline, hasFixedKeys);
  if (!difference || difference.advice) return difference;
  // The difference comes without advice. So explain it by the first step at which a run has diverged, if there is one.
  const counterpartOf = (/** @type {RunReport} */ run) => got.runs.find(({ label }) => label === run.label) ?? run;
  const divergence = wanted.runs.map((run) => divergenceOf(counterpartOf(run), run, baseline)).find(Boolean);
  return divergence ? { text: `${difference.text}\n${divergence}` } : difference;
}

/**
 * A step with `repeat: false` that a crash has interrupted may change the outcome. Only a repeated effect is a mistake.
 * @param {Report} got
 * @param {Report} wanted
 * @param {string} baseline
 * @returns {Difference | undefined}
 */
function repeatAfterInterruption(got, wanted, baseline) {
  const isTooOften = (/** @type {string} */ name) =>
    got.effects.keysOf(name).length > wanted.effects.keysOf(name).length;
  const interrupted = got.effects.ofInterruptedSteps.find(isTooOften);
  if (interrupted !== undefined) {
    const advice =
      "The crash has interrupted a step with repeat: false, and the agent has done its work again. Nobody knows whether such a step had its effect.";
    return { text: countDifference(interrupted, got, wanted, baseline), advice };
  }
  // The agent may handle the interruption with effects of its own, such as a mail. Those come from other code.
  const other = got.effects.ofBothHosts.find(isTooOften);
  if (other === undefined) return undefined;
  const advice =
    got.effects.explainRepeat(other)?.advice ??
    "The crash has interrupted a step with repeat: false, and the agent has then repeated a step that had finished.";
  return { text: countDifference(other, got, wanted, baseline), advice };
}

/**
 * Names the first step at which two runs take different ways. The mistake is in that step, or in the code before it.
 * @param {RunReport} got
 * @param {RunReport} wanted
 * @param {string} baseline
 */
function divergenceOf(got, wanted, baseline) {
  const isOrdered = !got.hasParallelSteps && !wanted.hasParallelSteps;
  const unmatched = [...wanted.steps];
  // A step's result may be a time or an id. So a different result is reported only if all calls are the same.
  let resultDifference;
  for (const call of got.steps) {
    const at = unmatched.findIndex(({ step }) => step === call.step);
    if (at < 0 || (at > 0 && isOrdered)) {
      const isSkipped = (/** @type {ReportedStep} */ expected) => !got.steps.some(({ step }) => step === expected.step);
      return unexpectedCall(call, isOrdered ? unmatched[0] : unmatched.find(isSkipped), baseline);
    }
    const [expected] = unmatched.splice(at, 1);
    resultDifference ??= differenceInStepResult(call, expected, baseline);
  }
  if (unmatched.length === 0) return resultDifference;
  return `The agent does not call the step ${unmatched[0].step}${unmatched[0].line}, but it does ${baseline}.`;
}

/**
 * @param {ReportedStep} got
 * @param {ReportedStep | undefined} wanted the step that the agent should have called instead, if any
 * @param {string} baseline
 */
function unexpectedCall({ step, line }, wanted, baseline) {
  const instead = wanted ? `the step ${wanted.step}${wanted.line}` : "not";
  return `The agent calls the step ${step}${line}, but ${instead} ${baseline}.`;
}

/**
 * @param {ReportedStep} got
 * @param {ReportedStep} wanted
 * @param {string} baseline
 */
function differenceInStepResult({ step, line, value }, wanted, baseline) {
  // The steps of an adapter have no line, and their results contain times.
  if (!line || value === wanted.value) return undefined;
  return `The step ${step}${line} returns ${cut(value ?? "nothing")}, but ${cut(wanted.value ?? "nothing")} ${baseline}.`;
}

/**
 * Returns the keys of an effect in a form that two trials can share: sorted, and with the trial's own ids masked.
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
    const at = left.findIndex(({ label }) => label === run.label);
    if (at < 0) return `The test lacks ${cut(run.label)}, which exists ${baseline}.`;
    const text = differenceInRun(left.splice(at, 1)[0], run, baseline);
    if (text) return run.label ? `In ${cut(run.label)}: ${text}` : text;
  }
  return left.length > 0 ? `The test has ${cut(left[0].label)}, which does not exist ${baseline}.` : undefined;
}

/**
 * @param {RunReport} got
 * @param {RunReport} wanted
 * @param {string} baseline
 * @returns {string | undefined}
 */
function differenceInRun(got, wanted, baseline) {
  return (
    differenceInOutcome(got, wanted, baseline) ??
    differenceInTranscript(got, wanted, baseline) ??
    differenceInInterrupts(got, wanted, baseline)
  );
}

/** @type {typeof differenceInRun} */
function differenceInOutcome(got, wanted, baseline) {
  const statusOf = (/** @type {RunReport} */ { status, error }) => (error ? `${status} (${cut(error)})` : status);
  if (got.status !== wanted.status || got.code !== wanted.code)
    return `The status is ${statusOf(got)}, but ${statusOf(wanted)} ${baseline}.`;
  const change = firstDifference(got.result, wanted.result);
  if (!change) return undefined;
  const { path } = change;
  return `The result${path && ` at ${path}`} is ${printed(change.got)}, but ${printed(change.wanted)} ${baseline}.`;
}

/** @type {typeof differenceInRun} */
function differenceInTranscript(got, wanted, baseline) {
  const lacking = without(wanted.transcript, got.transcript);
  const additional = without(got.transcript, wanted.transcript);
  const changed = (/** @type {number} */ at, /** @type {unknown} */ message) =>
    `Message ${at + 1} of the transcript is ${printed(got.transcript[at])}, but ${printed(message)} ${baseline}.`;
  if (lacking.length > 0 && additional.length > 0) return changed(got.transcript.indexOf(additional[0]), lacking[0]);
  if (lacking.length > 0) return `The transcript lacks the message ${printed(lacking[0])}.`;
  if (additional.length > 0) return `The transcript has the additional message ${printed(additional[0])}.`;
  const moved = got.transcript.findIndex((message, at) => !isDeepStrictEqual(message, wanted.transcript[at]));
  if (moved >= 0 && !got.hasParallelSteps && !wanted.hasParallelSteps) return changed(moved, wanted.transcript[moved]);
  return undefined;
}

/** @type {typeof differenceInRun} */
function differenceInInterrupts(got, wanted, baseline) {
  const hasSameInterrupts =
    got.interrupts.length === wanted.interrupts.length && without(got.interrupts, wanted.interrupts).length === 0;
  if (hasSameInterrupts) return undefined;
  return `The interrupts are ${printed(got.interrupts)}, but ${printed(wanted.interrupts)} ${baseline}.`;
}

/** @type {typeof differenceOf} */
function differenceInEffects(got, wanted, baseline, hasFixedKeys) {
  for (const name of new Set([...wanted.effects.names, ...got.effects.names])) {
    const [gotKeys, wantedKeys] = [keysIn(got, name), keysIn(wanted, name)];
    const repeat = gotKeys.length > wantedKeys.length ? got.effects.explainRepeat(name) : undefined;
    if (gotKeys.length !== wantedKeys.length)
      return { text: countDifference(name, got, wanted, baseline, repeat?.line), advice: repeat?.advice };
    const [key] = without(gotKeys, wantedKeys);
    const [other] = without(wantedKeys, gotKeys);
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
  const [gotTimes, wantedTimes] = [got, wanted]
    .map(({ effects }) => effects.keysOf(name).length)
    .map((count) => `${count} time${count === 1 ? "" : "s"}`);
  return `The effect "${name}"${line} happens ${gotTimes}, but ${wantedTimes} ${baseline}.`;
}
