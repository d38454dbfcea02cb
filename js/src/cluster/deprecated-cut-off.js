// Computes the deprecated field `cutOff` of the interrupts in `run.history()`.
//
// A run can get the decision on an interrupt, begin its steps, and then fail, be cancelled or be lost. The cluster then
// opens the interrupt again. `cutOff` tells the next run that the approved action may have begun already.
import { decisionsIn } from "../conversation/interrupts-and-decisions.js";
import { isStepRecord } from "../events.js";
import { Cache } from "../platform/cache.js";
import { perObject } from "../platform/per-object-cache.js";
import { runPath, threadPath } from "./api-paths.js";
/** @import { Branch, Init, Json, Nodes, RunInfo } from "../types.js" */

/**
 * Returns a client's cache of the results of `actedOnBy` for ended runs. Each later turn needs them again.
 * @type {(nodes: object) => Cache<string[]>}
 */
const cacheOf = perObject(() => new Cache());
/** The estimated size of an entry of that cache. */
const entryChars = 1000;

/**
 * Returns the interrupts of a branch, with `cutOff` on those whose decision an earlier run has begun to act on.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Branch} branch
 * @param {Init} init
 */
export async function withCutOff(nodes, threadId, { interrupts, runIds }, init) {
  const candidates = interrupts.map((interrupt) => runsWhileOpen(interrupt, runIds));
  /**
   * For each run that has not finished, the ids of the interrupts that it has acted on.
   * @type {Map<string, string[]>}
   */
  const actedOn = new Map();
  for await (const run of runsOf(nodes, threadId, new Set(candidates.flat()), init)) {
    // A run with the status "waiting" has ended normally, with interrupts of its own.
    const hasFinished = run.status === "completed" || run.status === "waiting";
    if (!hasFinished) actedOn.set(run.runId, await actedOnBy(nodes, run, init));
  }
  return interrupts.map((interrupt, index) => {
    const wasCutOff = candidates[index].some((runId) => actedOn.get(runId)?.includes(interrupt.interruptId));
    return wasCutOff ? { ...interrupt, cutOff: true } : interrupt;
  });
}

/**
 * Returns the runs between the one that raised an interrupt and the one that resolved it.
 * @param {Branch["interrupts"][number]} interrupt
 * @param {string[]} runIds of the branch. The last one is the current run
 */
function runsWhileOpen({ runId, byRunId }, runIds) {
  const raisedAt = runIds.indexOf(runId);
  // If no run of the branch has resolved it, the index is -1. Then `slice` ends before the current run.
  const resolvedAt = runIds.indexOf(byRunId ?? "");
  return runIds.slice(raisedAt + 1, resolvedAt);
}

/**
 * Yields the runs of a thread that have these ids. It reads pages until it has found all of them.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Set<string>} wantedIds the ids. Each one is removed when its run is found
 * @param {Init} init
 * @returns {AsyncGenerator<RunInfo>}
 */
async function* runsOf(nodes, threadId, wantedIds, init) {
  let before = "";
  while (wantedIds.size > 0) {
    const { runs, nextCursor } = await nodes.json(
      threadPath(threadId, `?messages=false&consistency=linearizable&limit=1000${before}`),
      init,
    );
    for (const run of runs) {
      if (wantedIds.delete(run.runId)) yield run;
    }
    if (!nextCursor) return;
    before = `&before=${encodeURIComponent(nextCursor)}`;
  }
}

/**
 * Returns the ids of the interrupts that a run has resolved, if it has begun a step.
 * @param {Nodes} nodes
 * @param {RunInfo} run
 * @param {Init} init
 */
async function actedOnBy(nodes, { runId, endedAt }, init) {
  // The id of a deleted run can be used again, so the key also has the time of the end.
  const key = `${endedAt} ${runId}`;
  const cached = cacheOf(nodes).get(key);
  if (cached) return cached;
  /**
   * Middleware can write some events before the first step, so this reads a hundred.
   * @type {{ events: Json[] }}
   */
  const { events } = await nodes.json(runPath(runId, "/events?limit=100&consistency=linearizable"), init);
  const hasBegunStep = events.some(({ event }) => isStepRecord(event));
  const decisions = hasBegunStep ? decisionsIn(events[0].event.input) : [];
  const ids = decisions.filter(({ status }) => status === "resolved").map(({ interruptId }) => interruptId);
  if (endedAt) cacheOf(nodes).set(key, ids, entryChars);
  return ids;
}
