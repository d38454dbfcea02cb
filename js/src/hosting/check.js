// Implements `check`, which tests before a deploy whether new code can continue the open runs. This file selects the
// runs and collects the results. read-only-replay.js tries the new code on each run, and writes nothing.
import { lifetimesLevel } from "../cluster/levels.js";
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
 * @typedef {(run: RunInfo, onCall: () => void) => Promise<ReplayResult | undefined>} Replay calls `onCall` just before
 *   the agent. It resolves with undefined for a *skipped* run: one that was selected, but has nothing to compare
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
  if (summarize) await log._level.need(lifetimesLevel, "summarize", signal);
  signal?.throwIfAborted();
  const stop = sharedController();
  const stopListening = abortWith(signal, stop);

  /** @type {LeftOut} */
  const leftOut = { count: 0 };
  const runs = openRuns(log, { ...options, max, signal: stop.signal }, leftOut);
  /** @type {Replay} */
  const replay = (run, onCall) =>
    replayReadOnly(log, summarizing(agent, summarize), run, { signal: stop.signal, declared }, onCall);
  const { allStarted, replays } = startReplays(runs, replay, stop);
  await allStarted;
  const results = await Promise.all(replays);

  stopListening();
  stop.signal.throwIfAborted();
  if (results.length === 0) warnOfEmptySelection(leftOut);
  return reportOf(results, leftOut.count);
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
        const onCall = () => {
          void pause(workerWaitMs).then(takeNextRun);
        };
        const result = replay(run, onCall).catch(abort);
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

/**
 * Yields the open runs that the options select, the oldest first, with the ids of the cluster. As for `serve`, `prefix`
 * may match the id of the run or that of its thread. The API's `prefix` matches only the former, so this filters here.
 * @param {Client} log
 * @param {CheckOptions & { max: number }} options
 * @param {LeftOut} leftOut is updated with the other open runs
 * @returns {AsyncGenerator<RunInfo>}
 */
async function* openRuns(log, { agent, prefix, max, signal }, leftOut) {
  const query = await filterQuery(log, { status: "running", signal }, { order: "asc" });
  // `inCluster` adds the tenant's prefix, which the ids in the list have.
  const start = log._tenant.inCluster(prefix ?? "");
  let count = 0;
  for await (const run of rowsOf(log._nodes, "runs", query, signal)) {
    const matches =
      (run.agent || undefined) === (agent ?? undefined) &&
      (run.runId.startsWith(start) || run.threadId.startsWith(start));
    if (matches && count < max) {
      count++;
      yield run;
    } else {
      leftOut.count++;
      leftOut.oldest ??= run;
    }
  }
}
