// A thread executes one run at a time. A run that is created during another one, for example while the agent replies to
// another tab, waits in the thread's queue. This file waits until it has left that queue.
import { pause } from "../platform/timers.js";
import { abortWith } from "../platform/abort-signals.js";
/** @import { PageClient } from "../../page.js" */

/** How often a queued run is read, in addition to the events of its thread. */
const queuePollMs = 3000;

/**
 * Waits until a run is no longer in the queue of its thread, and returns that run.
 * @param {PageClient} log
 * @param {string} threadId
 * @param {string} runId
 * @param {AbortSignal} signal
 */
export async function waitForTurn(log, threadId, runId, signal) {
  const { cursor, queued, runs } = await log.thread(threadId, { signal });
  const isThisRun = (/** @type {{ runId: string }} */ run) => run.runId === runId;
  if (!queued?.some(isThisRun)) return runs.find(isThisRun);
  const over = new AbortController();
  const stopFollowingSignal = abortWith(signal, over);
  const read = () => log.run(runId, { signal: over.signal });

  // Reads the run again whenever a run of the thread is queued, starts or ends.
  async function watch() {
    for await (const { event } of log.follow(threadId, { after: cursor, signal: over.signal })) {
      if (!event.type.startsWith("RUN_") && event.name !== "runlog.queued") continue;
      const run = await read();
      if (!isQueued(run)) return run;
    }
  }

  // A stream does not report a queue that has become empty before the stream began, or while it reconnected.
  async function poll() {
    for (;;) {
      await pause(queuePollMs, over.signal);
      const run = await read();
      if (!isQueued(run)) return run;
    }
  }

  try {
    return await Promise.race([watch(), poll()]);
  } finally {
    stopFollowingSignal();
    over.abort();
  }
}

/** @param {Awaited<ReturnType<PageClient["run"]>>} run */
const isQueued = (run) => run?.wait?.for === "thread";
