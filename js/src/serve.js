import { checkServes } from "./access.js";
import { hasCode } from "./error.js";
import { readMessages } from "./history.js";
import { runPath } from "./nodes.js";
import { stepsMember } from "./steps/scope.js";

/**
 * @typedef {import("./client.js").Client} Client
 * @typedef {import("../index.js").ServeOptions} ServeOptions
 * @typedef {{ runId: string, threadId: string }} Run
 */

/** Changes after which a run may need a host. */
const open = new Set(["created", "lapsed", "released"]);

/**
 * serve answers the runs that were created without a host, until the signal aborts. All processes that serve learn of a
 * run at the same time, and the lease decides which one answers it. If that process dies, the others learn of it, too.
 * @param {Client} log
 * @param {(context: import("../index.js").ServeContext) => any} agent
 * @param {ServeOptions & { signal: AbortSignal }} options
 */
export async function serve(log, agent, options) {
  const { signal } = options;
  const prefix = log._tenant.inCluster(options.prefix ?? "");
  /** The runs that this process looks after, and whether they have changed meanwhile. @type {Map<string, boolean>} */
  const seen = new Map();
  const offer = async (/** @type {Run} */ { runId, threadId }) => {
    if (!threadId.startsWith(prefix)) return;
    const busy = seen.has(runId);
    seen.set(runId, busy);
    while (!busy && seen.has(runId)) {
      seen.set(runId, false);
      await answer(log, agent, { runId, threadId }, options);
      if (!seen.get(runId) || signal.aborted) seen.delete(runId);
    }
  };

  /** @type {number | undefined} */
  let from;
  let allowed = false;
  while (!signal.aborted) {
    try {
      if (!allowed) await checkServes(log._nodes, prefix, signal);
      allowed = true;
      if (from === undefined) {
        ({ tail: from } = await log._nodes.json("/v1/changes?from=tail&limit=1", { signal, patienceMs: Infinity }));
        for await (const run of openRuns(log, signal)) if (run.lease?.state !== "held") void offer(run);
      }
      const page = await log._nodes.json(`/v1/changes?from=${from}&waitMs=20000`, { signal, patienceMs: Infinity, attemptMs: 40_000 });
      for (const { offset, change, ...run } of page.changes) {
        from = offset + 1;
        if (open.has(change)) void offer(run);
      }
      if (page.changes.length === 0) from = Math.max(from ?? 0, page.tail); // changes that this client may not see
    } catch (error) {
      if (signal.aborted) return;
      if (!hasCode(error, "changes_gone")) throw error;
      from = undefined; // this process was suspended for a day
    }
  }
}

/**
 * @param {Client} log
 * @param {AbortSignal} signal
 */
async function* openRuns(log, signal) {
  const query = new URLSearchParams({ status: "running", order: "asc", limit: "1000", consistency: "linearizable" });
  for (;;) {
    const { runs, nextCursor } = await log._nodes.json(`/v1/runs?${query}`, { signal, patienceMs: Infinity });
    yield* runs;
    if (!nextCursor) return;
    query.set("cursor", nextCursor);
  }
}

/**
 * answer records the answer to a run, unless the run has a host.
 * @param {Client} log
 * @param {(context: import("../index.js").ServeContext) => any} agent
 * @param {Run} run
 * @param {ServeOptions} options
 */
async function answer(log, agent, { runId, threadId }, { signal, onTakeover, onEnd }) {
  const ids = log._tenant.received({ runId, threadId });
  try {
    const { events: [first, second] } = await log._nodes.json(runPath(runId, "/events?limit=2"), { signal });
    if (first?.epoch !== 0) return; // a host has created this run for itself
    // A host without a lease writes this run. A run of `ask` has a takeover window.
    if (second?.epoch === 0 && (await log._nodes.json(runPath(runId), { signal })).takeoverMs === null) return;
    const { input = {} } = first.event;
    /** @type {import("./steps/steps.js").Steps | undefined} */
    let steps;
    const run = await log._record(async (context) => {
      steps = /** @type {import("./steps/steps.js").Steps} */ (/** @type {any} */ (context)[stepsMember]);
      const messages = await steps.completed(await readMessages(log._nodes, runId, context.signal));
      return agent({ ...context, takenOver: context.tail > 1, input, messages });
    }, { runId, threadId, input, onTakeover, signal });
    const outcome = await run.done;
    if (!steps?.used && hasCode(outcome.error, "diverged")) await end(log, runId);
    onEnd?.({ ...ids, ...outcome });
    // The log does not have the text of this error, so nobody would see it.
    if (!onEnd && steps?.used && outcome.status === "failed") console.error(`runlog: run ${ids.runId} failed:`, outcome.error);
  } catch (error) {
    if (signal?.aborted || hasCode(error, "lease_held", "run_ended", "run_deleted", "run_not_found")) return; // another process answers it
    onEnd?.({ ...ids, status: "released", tail: 0, error });
  }
}

/**
 * end ends a run whose second execution says something else than the first one. Nobody can continue it.
 * @param {Client} log
 * @param {string} runId
 */
async function end(log, runId) {
  const error = { type: "RUN_ERROR", message: "The answer was interrupted. Please ask again.", code: "diverged" };
  await (await log._record([error], { runId, onTakeover: "continue" })).done;
}
