// Computes the deprecated field `cutOff` of the interrupts in `run.history()`.
//
// A run can get the decision on an interrupt, begin its steps, and then fail, be cancelled or be lost. The cluster then
// opens the interrupt again. `cutOff` tells the next run that the approved action may have begun already.
import { decisionsIn } from "../conversation/interrupt-options.js";
import { isStepRecord } from "../events.js";
import { Cache } from "../platform/cache.js";
import { perObject } from "../platform/per-object-cache.js";
import { runPath, threadPath } from "./nodes.js";
/** @import { Branch, Init, Json, Nodes, RunInfo } from "../types.js" */

/**
 * Caches the results of `actedOnBy` for ended runs, because each later turn needs them again.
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
  const between = interrupts.map((asked) =>
    runIds.slice(runIds.indexOf(asked.runId) + 1, runIds.indexOf(asked.byRunId ?? "")),
  ); // -1 leaves out this run
  /** @type {Map<string, string[]>} */
  const actedOn = new Map();
  for await (const run of runsOf(nodes, threadId, new Set(between.flat()), init)) {
    if (run.status !== "completed" && run.status !== "waiting")
      actedOn.set(run.runId, await actedOnBy(nodes, run, init));
  }
  return interrupts.map((asked, at) =>
    between[at].some((runId) => actedOn.get(runId)?.includes(asked.interruptId)) ? { ...asked, cutOff: true } : asked,
  );
}

/**
 * Yields the runs of a thread that have these ids. It reads pages until it has found all of them.
 * @param {Nodes} nodes
 * @param {string} threadId
 * @param {Set<string>} lacking the ids. Each one is removed when its run is found
 * @param {Init} init
 * @returns {AsyncGenerator<RunInfo>}
 */
async function* runsOf(nodes, threadId, lacking, init) {
  for (let before = ""; lacking.size > 0;) {
    const { runs, nextCursor } = await nodes.json(
      threadPath(threadId, `?messages=false&consistency=linearizable&limit=1000${before}`),
      init,
    );
    for (const run of runs) if (lacking.delete(run.runId)) yield run;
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
  const key = `${endedAt} ${runId}`;
  const known = cacheOf(nodes).get(key);
  if (known) return known;
  /**
   * Middleware can write some events before the first step, so this reads a hundred.
   * @type {{ events: Json[] }}
   */
  const { events } = await nodes.json(runPath(runId, "/events?limit=100&consistency=linearizable"), init);
  const decisions = events.some(({ event }) => isStepRecord(event)) ? decisionsIn(events[0].event.input) : [];
  const ids = decisions.flatMap(({ interruptId, status }) => (status === "resolved" ? [interruptId] : []));
  if (endedAt) cacheOf(nodes).set(key, ids, entryChars);
  return ids;
}
