// Implements `check`, which tests before a deploy whether new code can continue the open runs. It replays their step
// records as their next host would, but writes nothing.
import { AppendBatcher } from "../cluster/append-batching.js";
import { filterQuery } from "../cluster/run-filter.js";
import { readInput, readMessages } from "../cluster/run-history.js";
import { lifetimesLevel } from "../cluster/levels.js";
import { rowsOf } from "../cluster/paginated-lists.js";
import { runPath } from "../cluster/api-paths.js";
import { RunlogError, hasCode } from "../errors.js";
import { Clock } from "../lease/clock.js";
import { HeldRun } from "../lease/held-run.js";
import { ConcurrencySlots } from "../lease/concurrency-slots.js";
import { checkCount, optionError } from "../options/value-checks.js";
import { pause } from "../platform/timers.js";
import { abortWith, sharedController } from "../platform/abort-signals.js";
import { reorderedText } from "../records/same-name-warning.js";
import { textOf } from "../steps/errors.js";
import { inputsOf } from "./run-input.js";
import { checkSummarize, summarizing } from "./summarize-option.js";
/** @import { CheckOptions, Checked, Client, Nodes, RunInfo, Steps, Timer } from "../types.js" */

/**
 * @typedef {Partial<Record<"diverged" | "reordered", Checked["diverged"][number]>>} ReplayResult the problems that the
 *   replay of one run has found
 */

/** This many workers read and replay runs at the same time. */
const workerCount = 16;
/**
 * A worker waits this long for a replay, and then takes the next run while the replay continues. An agent that needs
 * longer probably never calls a recorded step, and such long waits should overlap.
 */
const workerWaitMs = 100;
/**
 * A replay gives the agent as long to call a step as earlier hosts have needed. That time includes their sleeps, so it
 * is limited to this.
 */
const earlierMs = 10_000;
/** How long an agent may stay in code outside steps before the end of the records. */
const maxIdleMs = 30_000;

/**
 * Calls an agent for the open runs. index.d.ts describes it.
 * @param {Client} log
 * @param {(context: any) => unknown} agent
 * @param {CheckOptions & { declared: boolean }} options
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

  let leftOut = 0;
  /** @type {RunInfo | undefined} */
  let example;
  const runs = openRuns(log, { ...options, max, signal: stop.signal }, (run) => {
    leftOut++;
    example ??= run;
  });
  /** @type {Array<Promise<ReplayResult | undefined | void>>} */
  const results = [];
  const worker = async () => {
    for await (const run of runs) {
      stop.signal.throwIfAborted();
      // The worker continues when the replay has ended, or `workerWaitMs` after the agent was called.
      await new Promise((goOn) => {
        const onCall = () => {
          void pause(workerWaitMs).then(goOn);
        };
        const replaying = replay(log, summarizing(agent, summarize), run, { signal: stop.signal, declared }, onCall);
        results.push(replaying.catch((error) => stop.abort(error)).finally(() => goOn(undefined)));
      });
    }
  };
  await Promise.all(Array.from({ length: workerCount }, () => worker().catch((error) => stop.abort(error))));
  const found = (await Promise.all(results)).flatMap((result) => result ?? []);
  const diverged = found.flatMap((result) => result.diverged ?? []);
  const reordered = found.flatMap((result) => result.reordered ?? []);
  stopListening();
  stop.signal.throwIfAborted();
  if (example && results.length === 0) {
    const agentName = example.agent ? `the agent "${example.agent}"` : "no agent";
    console.warn(
      `runlog: check has left out all ${leftOut} open runs. The oldest has ${agentName}. The options agent and prefix select the runs.`,
    );
  }
  const skipped = results.length - found.length;
  return {
    checked: found.length,
    diverged,
    ...(reordered.length > 0 && { reordered }),
    ...(leftOut > 0 && { leftOut }),
    ...(skipped > 0 && { skipped }),
  };
}

/**
 * Yields the open runs that the options select, the oldest first, with the ids of the cluster. It filters them here,
 * because a list matches a prefix only with the id of the run, and `serve` also matches it with that of the thread.
 * @param {Client} log
 * @param {CheckOptions & { max: number }} options
 * @param {(run: RunInfo) => void} onLeftOut gets the other open runs
 * @returns {AsyncGenerator<RunInfo>}
 */
async function* openRuns(log, { agent, prefix, max, signal }, onLeftOut) {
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
      onLeftOut(run);
    }
  }
}

/**
 * Replays one run, and returns what keeps the agent from continuing it. It returns undefined if it skips the run, and
 * rejects if it cannot read the run.
 * @param {Client} log
 * @param {(context: any) => unknown} agent
 * @param {RunInfo} run
 * @param {{ signal: AbortSignal, declared: boolean }} options
 * @param {() => void} onCall is called when the run has been read, just before the agent
 * @returns {Promise<ReplayResult | undefined>}
 */
async function replay(log, agent, run, { signal, declared }, onCall) {
  if (run.tail === 0) return undefined;
  const { _nodes: nodes, _tenant: tenant } = log;
  const { createdBy } = run.firstRunId ? await nodes.json(runPath(run.firstRunId), { signal }) : run;
  const heldRun = new ReadOnlyRun(nodes, { ...run, createdBy });
  /**
   * Set when the agent is called.
   * @type {Steps | undefined}
   */
  let called;
  /** @type {Timer | undefined} */
  let timer;
  // `_start` executes the agent as `serve` does. Its last argument returns the context that the agent gets.
  const { runId, done } = log._start(heldRun, agent, { signal }, async (steps) => {
    // Skip a run without step records. Its agent may return events, and would then do real work.
    if (!steps.used) throw new RunlogError("released", "the run has no steps");
    const [input = {}, messages] = await Promise.all([readInput(nodes, heldRun), readMessages(nodes, heldRun)]);
    const inputs = await inputsOf(nodes, heldRun, input, declared);
    const context = {
      takenOver: true,
      messages: await steps.completed(messages),
      callerRunId: tenant.inProgram(run.callerRunId),
      callerStatus: run.callerStatus,
    };
    const end = performance.now() + maxIdleMs;
    timer = setInterval(() => {
      // `missing` names the first recorded step that the agent has not called yet.
      const hasCalledAllSteps = steps.missing === undefined;
      if (hasCalledAllSteps || performance.now() > end) heldRun.stop(new RunlogError("released", "the check is over"));
    }, workerWaitMs);
    called = steps;
    onCall();
    return Object.assign(inputs, context);
  });
  const { error } = await done.finally(() => clearInterval(timer));
  if (!called) {
    const isFailure = error && !hasCode(error, "released", "run_not_found", "run_deleted");
    return isFailure ? Promise.reject(error) : undefined;
  }
  // `reordered` names a step that the agent has called too early, among several steps with the same name.
  const { missing, reordered } = called;
  // A tool without a result seems to be cut off. But if a host holds the run, the tool is still running there.
  const toolStillRuns = hasCode(error, "context_lost") && run.lease?.state === "held";
  return {
    diverged: missing && !toolStillRuns ? { runId, step: missing, message: messageOf(missing, error) } : undefined,
    reordered: reordered ? { runId, step: reordered, message: reorderedText(reordered) } : undefined,
  };
}

/**
 * Returns the message for a recorded step that the agent has not called.
 * @param {string} step
 * @param {unknown} error
 */
function messageOf(step, error) {
  if (hasCode(error, "steps_diverged", "context_lost")) return error.message;
  if (error === undefined) return `The agent has not called the step ${step} within ${maxIdleMs / 1000} s.`;
  return `The agent throws before it calls the step ${step}: ${textOf(error)}`;
}

/** Stands for the held run of the next host. It has no lease, and discards all writes. */
class ReadOnlyRun extends HeldRun {
  /**
   * @param {Nodes} nodes
   * @param {RunInfo} run
   */
  constructor(nodes, run) {
    const slot = new ConcurrencySlots(1, { onFree() {}, onLack() {} }).assign();
    // `blank: false` makes the host read the step records, and `limited: false` says that there is no limit's slot.
    const claim = { seat: slot, limited: false, blank: false, callerRunId: run.callerRunId, clock: new Clock() };
    super(nodes, new AppendBatcher(nodes), {
      ...run,
      holder: "check",
      epoch: Math.max(run.epoch, 1) + 1,
      leaseMs: 0,
      takeoverMs: 0,
      askedAt: 0,
      claim,
    });
    // With `onlyReads`, the execution stops at the first step that has no record, instead of running it.
    this.test = { earlierMs, onlyReads: true };
  }

  async append() {
    return { tail: this.tail, exact: true };
  }

  async appendWhole() {}

  async appendLast() {}

  async release() {}
}
