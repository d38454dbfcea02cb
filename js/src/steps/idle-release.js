// A run that only waits for a time, a message or a child needs no host. This file decides whether the host releases
// such a run. The cluster wakes the run when a wait is over, and a host then replays its steps.
//
// A replay has a cost, and the agent may be in code outside steps. So the host releases the run only for a long wait or
// during a drain, and only some time after the last result.
/** @import { Clock, HeldRun, StepCall } from "../types.js" */
/** @import { Wait } from "./wait-scheduler.js" */

/**
 * @typedef {Object} WaitingRun a run in which no step works. Its times are those of `performance.now`
 * @property {HeldRun} heldRun
 * @property {Map<StepCall, Wait>} waits the steps that wait
 * @property {Array<Pick<StepCall, "repeat">>} outerSteps the steps that are open because a step inside them waits.
 * @property {boolean} hasAgentLoop whether the agent loop of a framework runs. It works between its steps
 * @property {boolean} isDraining
 * @property {boolean} isBlockedByDrain whether the drain has kept a step from starting
 * @property {number} replayedSteps the number of steps that earlier hosts have called
 * @property {number} resultAt when the agent got its last result. It is -Infinity again once the agent calls a step
 * @property {number} progressAt when the agent got its last result, or began to wait for an inbox with an AbortSignal.
 *   Unlike `resultAt`, it stays when the agent calls a step
 */

/**
 * @typedef {{ action: "sleep", wake: import("../lease/held-run.js").Wake }} Sleep release the run until a wait is over
 * @typedef {{ action: "handOver" }} HandOver release the run, so that another host continues it at once
 * @typedef {{ action: "keep", reviewInMs?: number }} Keep keep the run. If it is only too early for a release, decide
 *   again after this time
 */

/** A host keeps a run whose next wait ends within this time. */
const shortMs = 5000;
/** For this time after a result, the agent may be in code outside steps, or about to return. */
const afterResultMs = 1000;
/**
 * If the replay had more steps than this, a run stays on its host for a while when it waits for children. Otherwise
 * each child would cost such a replay.
 */
const fewSteps = 50;
/** The cluster accepts a time up to 400 days ahead. A run that sleeps for longer wakes in between. */
const longestMs = 400 * 86_400_000 - 60_000;

/**
 * @param {WaitingRun} run
 * @returns {Sleep | HandOver | Keep}
 */
export function decideRelease(run) {
  const { clock } = run.heldRun;
  const waits = [...run.waits.values()];
  const firstDeadline = firstDeadlineOf(waits);
  const isLongWait = firstDeadline - clock.now() > shortMs;
  const releaseInMs = earliestReleaseAt(run) - performance.now();
  const maySleep = canSleep(run);

  if (maySleep && releaseInMs <= 0 && (isLongWait || run.isDraining))
    return { action: "sleep", wake: wakeConditions(waits, firstDeadline, clock) };
  // During a drain, a run without outer steps goes to the next host. A run with outer steps does so only if the wait
  // inside them is long, and the next host may run them again.
  const mayGiveUp = (/** @type {Pick<StepCall, "repeat">} */ { repeat }) => repeat && isLongWait;
  if (run.isDraining && run.outerSteps.every(mayGiveUp)) return { action: "handOver" };
  return { action: "keep", reviewInMs: maySleep && isLongWait ? releaseInMs : undefined };
}

/**
 * Reports whether the run could continue later, if the host released it until one of its waits is over.
 * @param {WaitingRun} run
 */
function canSleep({ heldRun, outerSteps, hasAgentLoop, isBlockedByDrain }) {
  // The cluster wakes only a run that a claim of `serve` has assigned.
  if (heldRun.claim === undefined) return false;
  return outerSteps.length === 0 && !hasAgentLoop && !isBlockedByDrain;
}

/** @param {Wait[]} waits */
const firstDeadlineOf = (waits) => waits.reduce((first, wait) => Math.min(first, wait.until ?? Infinity), Infinity);

/** @param {WaitingRun} run */
const earliestReleaseAt = (run) => Math.max(run.resultAt + afterResultMs, run.progressAt + stayMsAfterProgress(run));

/**
 * Returns for how long after `progressAt` the host keeps the run in any case.
 * @param {WaitingRun} run
 */
function stayMsAfterProgress(run) {
  // Code outside steps may be about to abort these inboxes.
  if (waitsOnlyForAbortableInboxes(run)) return shortMs;
  const isReplayCostly = run.replayedSteps > fewSteps;
  // The cluster has said in `claim.stayMs` how long a host may keep a run that only waits for children.
  if (waitsForChildren(run) && !run.isDraining && isReplayCostly) return run.heldRun.claim?.stayMs ?? 0;
  return 0;
}

/** @param {WaitingRun} run */
export const waitsOnlyForAbortableInboxes = ({ waits }) => [...waits.keys()].every(({ awaited }) => awaited?.signal);

/** @param {WaitingRun} run */
export const waitsForChildren = ({ waits }) => [...waits.values()].some(({ call }) => call);

/**
 * Returns the conditions on which the cluster wakes the released run.
 * @param {Wait[]} waits
 * @param {number} until the earliest of their times, or Infinity
 * @param {Clock} clock
 */
function wakeConditions(waits, until, clock) {
  const calls = waits.flatMap(({ call }) => call ?? []);
  return {
    until: until === Infinity ? undefined : clock.toLog(Math.ceil(Math.min(until, clock.now() + longestMs))),
    message: waits.some(({ message }) => message) || undefined,
    calls: calls.length > 0 ? calls : undefined,
  };
}
