// Implements `result`, which waits for the end of a run with long polls.
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { pause } from "../platform/timers.js";
import { decode } from "../value-codec.js";
/** @import { Client, RunInfo } from "../types.js" */

/** The field of a RUN_FINISHED's metadata which says that the agent has returned a value, and the event lacks it. */
export const resultDroppedKey = "runlog.resultDropped";

/** How long one request waits. Proxies often end a request after 30 s. */
const waitMs = 5000;
/** The least time between two requests. A node that is stopping responds at once. */
const minIntervalMs = 200;

/**
 * Waits for the end of a run, and returns the `result` of its RUN_FINISHED.
 * @param {Client} log
 * @param {string} runId
 * @param {string | undefined} agent if it is given, the run must belong to this agent
 * @param {AbortSignal | undefined} signal
 */
export async function resultOf({ _nodes: nodes, _tenant: tenant }, runId, agent, signal) {
  // This is a long poll, so the node's silence is no timeout.
  const read = (query = "") =>
    nodes.json(runPath(tenant.inCluster(runId), `?waitMs=${waitMs}${query}`), {
      signal,
      patienceMs: Infinity,
      heldMs: waitMs,
      polls: true,
    });
  for (;;) {
    const began = performance.now();
    // A follower may not know a new run yet.
    const run = await read().catch((error) =>
      hasCode(error, "run_not_found") ? read("&consistency=linearizable") : Promise.reject(error),
    );
    if (agent !== undefined && run.agent !== agent) {
      const owner = run.agent ? `the agent ${run.agent}` : "no agent";
      throw new TypeError(`runlog: run ${runId} belongs to ${owner}, not to ${agent}`);
    }
    if (run.status === "completed") {
      if (run.result !== undefined) return decode(run.result, run.resultTypes);
      const query = `from=${run.terminalOffset}&limit=1&consistency=linearizable`;
      const path = runPath(tenant.inCluster(runId), `/events?${query}`);
      const { events } = await nodes.json(path, { signal, patienceMs: Infinity });
      if (events[0]?.event.metadata?.[resultDroppedKey]) throw resultDropped(tenant.received(run));
      return undefined;
    }
    if (run.ended) throw notCompleted(tenant.received(run));
    await pause(Math.max(began + minIntervalMs - performance.now(), 0), signal);
  }
}

/** @param {RunInfo} run */
function notCompleted(run) {
  const reason = run.error?.message ? `: ${run.error.message}` : "";
  const message = `run ${run.runId} has ended with the status ${run.status}${reason}`;
  return new RunlogError("not_completed", message, { problem: { run } });
}

/** @param {RunInfo} run */
function resultDropped(run) {
  const message = `run ${run.runId} has completed, but its host has dropped the result. Give the host the option result: true`;
  return new RunlogError("result_dropped", message, { problem: { run } });
}
