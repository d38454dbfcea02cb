// Implements `check`, which tests before a deploy whether new code can continue the open runs. This file selects the
// runs, replays them in parallel, and builds the report.
//
// Say 10 runs are open. 3 belong to another agent, so they are *left out*. 1 has no step records yet, so it is
// *skipped*. The other 6 are *checked*, and the report lists those in which the new code diverges.
import { rowsOf } from "../cluster/paginated-lists.js";
import { filterQuery } from "../cluster/run-filter.js";
import { checkCount, optionError } from "../options/value-checks.js";
import { abortWith, sharedController } from "../platform/abort-signals.js";
import { pause } from "../platform/timers.js";
import { replayReadOnly } from "./read-only-replay.js";
import { checkSummarize, summarizing } from "./summarize-option.js";
/** @import { CheckOptions, Checked, Client, RunInfo } from "../types.js" */
/** @import { ReplayResult } from "./read-only-replay.js" */

/**
 * @typedef {Object} LeftOut the open runs that do not match `agent` and `prefix`, or that exceed `max`
 * @property {number} count
 * @property {RunInfo} [oldest]
 *
 * @typedef {(run: RunInfo, beforeAgent: () => void) => Promise<ReplayResult | undefined>} Replay resolves with
 *   undefined for a skipped run. It calls `beforeAgent` when it has read the run
 */

/** This many workers read and replay runs at the same time. */
const workerCount = 16;
/**
 * A worker waits this long for an agent, and then takes the next run while that replay continues. A replay is usually
 * quick. A slow one probably waits for a recorded step that the new code never calls, and such waits should overlap.
 */
const workerWaitMs = 100;

/**
 * Calls an agent for the open runs. index.d.ts describes it.
 * @param {Client} log
 * @param {(context: any) => unknown} agent
 * @param {CheckOptions & { declared: boolean }} options `declared`: the agent has an input type from `defineAgent`
 * @returns {Promise<Checked>}
 */
export async function check(log, agent, options) {
  if (typeof agent !== "function") throw optionError("the first argument of check", "a function", agent);
  const { signal, declared, summarize } = options;
  const max = options.max ?? Infinity;
  if (max !== Infinity) checkCount("max", max);
  checkSummarize(summarize);
  signal?.throwIfAborted();
  const stop = sharedController();
  const stopListening = abortWith(signal, stop);

  /** @type {LeftOut} */
  const leftOut = { count: 0 };
  const runs = selectRuns(log, { ...options, max, signal: stop.signal }, leftOut);
  /** @type {Replay} */
  const replay = (run, beforeAgent) =>
    replayReadOnly(log, summarizing(agent, summarize), run, { signal: stop.signal, declared }, beforeAgent);
  const { allStarted, replays } = startReplays(runs, replay, stop);
  await allStarted;
  const results = await Promise.all(replays);

  stopListening();
  stop.signal.throwIfAborted();
  if (results.length === 0) warnOfEmptySelection(leftOut);
  return reportOf(results, leftOut.count);
}

/**
 * Yields the open runs that the options select, the oldest first.
 * @param {Client} log
 * @param {CheckOptions & { max: number }} options
 * @param {LeftOut} leftOut is updated with the other open runs
 * @returns {AsyncGenerator<RunInfo>}
 */
async function* selectRuns(log, { agent, prefix, max, signal }, leftOut) {
  const query = filterQuery(log, { status: "running" }, { order: "asc" });
  const prefixWithTenant = log._tenant.inCluster(prefix ?? "");
  const isOfAgent = (/** @type {RunInfo} */ run) => (run.agent || undefined) === (agent ?? undefined);
  // The API cannot do this filtering, because its `prefix` matches only the ids of runs.
  const hasPrefix = (/** @type {RunInfo} */ run) =>
    run.runId.startsWith(prefixWithTenant) || run.threadId.startsWith(prefixWithTenant);

  let selected = 0;
  for await (const run of rowsOf(log._nodes, "runs", query, signal)) {
    if (isOfAgent(run) && hasPrefix(run) && selected < max) {
      selected++;
      yield run;
    } else {
      leftOut.count++;
      leftOut.oldest ??= run;
    }
  }
}

/**
 * Starts a pool of workers that replay the runs. `replays` grows until `allStarted` resolves. No promise rejects: an
 * error aborts `stop`.
 * @param {AsyncIterable<RunInfo>} runs
 * @param {Replay} replay
 * @param {AbortController} stop
 */
function startReplays(runs, replay, stop) {
  /** @type {Array<Promise<ReplayResult | undefined | void>>} */
  const replays = [];
  const abort = (/** @type {unknown} */ error) => stop.abort(error);
  const worker = async () => {
    for await (const run of runs) {
      stop.signal.throwIfAborted();
      await new Promise((takeNextRun) => {
        const beforeAgent = () => {
          void pause(workerWaitMs).then(takeNextRun);
        };
        const result = replay(run, beforeAgent).catch(abort);
        replays.push(result.finally(() => takeNextRun(undefined)));
      });
    }
  };
  const workers = Array.from({ length: workerCount }, () => worker().catch(abort));
  return { allStarted: Promise.all(workers), replays };
}

/**
 * @param {Array<ReplayResult | undefined | void>} results undefined for a skipped run
 * @param {number} leftOut
 * @returns {Checked}
 */
function reportOf(results, leftOut) {
  const checked = results.flatMap((result) => result ?? []);
  // A run is `reordered` if the agent has called a step too early, among several with the same name.
  const reordered = checked.flatMap((result) => result.reordered ?? []);
  const skipped = results.length - checked.length;
  return {
    checked: checked.length,
    diverged: checked.flatMap((result) => result.diverged ?? []),
    ...(reordered.length > 0 && { reordered }),
    ...(leftOut > 0 && { leftOut }),
    ...(skipped > 0 && { skipped }),
  };
}

/** @param {LeftOut} leftOut */
function warnOfEmptySelection({ count, oldest }) {
  if (!oldest) return;
  const agentName = oldest.agent ? `the agent "${oldest.agent}"` : "no agent";
  console.warn(
    `runlog: check has left out all ${count} open runs. The oldest has ${agentName}. The options agent and prefix select the runs.`,
  );
}
