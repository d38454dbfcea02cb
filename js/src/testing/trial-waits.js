// A crash test may skip time only while nothing works in a trial, which is one execution of the agent. The functions
// here look at the runs of a trial, and say whether they only wait, until when, and for what.
//
// The `waits` of a held run (wait-scheduler.js) has its open sleeps, inboxes and calls of children.
/** @import { HeldRun, RunInfo } from "../types.js" */

/**
 * @typedef {Object} Hosting what the host of a trial does
 * @property {HeldRun[]} heldRuns
 * @property {Set<string | undefined>} servedAgents their names. That of the tested agent is undefined
 */

/**
 * Reports whether a run does nothing but wait for its sleeps, inboxes and children, with no append in progress.
 * @param {HeldRun} heldRun
 */
export const onlyWaits = ({ waits }) => waits?.rests;

/**
 * Reports whether the host is about to act on an open run: it stops a cancelled run, or claims a ready one.
 * @param {RunInfo} run
 * @param {Hosting} hosting
 */
export function isAboutToWork(run, { heldRuns, servedAgents }) {
  if (heldRuns.some(({ runId }) => runId === run.runId)) return run.cancelRequested;
  // A run is not ready while it waits for an earlier run of its thread, for the end of the run that has deferred it
  // ("caller"), or for room in a concurrency limit.
  return servedAgents.has(run.agent) && !["thread", "caller", "limit"].includes(run.wait?.for ?? "");
}

/**
 * Returns the milliseconds until each sleep ends, and until each run times out.
 * @param {RunInfo[]} openRuns
 * @param {HeldRun[]} heldRuns
 * @param {number} now as `performance.now` gives it
 * @param {number} aheadMs how far the time of the log is ahead of that
 */
export function msUntilDue(openRuns, heldRuns, now, aheadMs) {
  const sleeps = heldRuns.flatMap(
    ({ waits, clock }) => waits?.open.map(({ until = Infinity }) => until - clock.now()) ?? [],
  );
  const timeouts = openRuns.map(({ timeoutAt = Infinity }) => timeoutAt - now - aheadMs);
  return [...sleeps, ...timeouts].filter(Number.isFinite);
}

/**
 * Says what the tested run waits for in vain.
 * @param {RunInfo[]} runs
 * @param {Hosting} hosting
 * @param {boolean} decidesInterrupts whether the test has the option `answer`
 */
export function obstacleOf(runs, { heldRuns, servedAgents }, decidesInterrupts) {
  const unserved = runs.find(({ ended, agent, wait }) => !ended && !servedAgents.has(agent) && wait?.for !== "caller");
  if (unserved) return `It waits for a child of the agent "${unserved.agent}". Add that to agents.`;
  if (runs.some(({ pendingInterrupts }) => pendingInterrupts))
    return `It waits for a decision on an interrupt.${decidesInterrupts ? "" : " Pass answer."}`;
  return heldRuns.some(({ waits }) => waits?.open.some(({ message }) => message))
    ? "It waits for a message."
    : "It waits for a child that cannot begin.";
}
