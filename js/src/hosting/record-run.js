// Executes an agent for a held run, and ends the run. An agent either uses steps, which write their own events, or
// returns a source of events, which this module appends. If the work stops early, it finds out what became of the run.
import { readRun } from "../cluster/nodes.js";
import { CallInDoubt } from "../cluster/rejections.js";
import { RunlogError, hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { isRefusedEvent, outlasted } from "../lease/held-run.js";
import { checkOneAppend, write } from "../lease/event-batches.js";
import { pause, unlessAborted } from "../platform/timers.js";
import { onAbort } from "../platform/abort-signals.js";
import { errorEvent } from "../records/terminal-event.js";
import { agentFailureOf } from "../records/failures.js";
import { afterEarlierHosts } from "../event-sources/takeover-continuation.js";
import { isResult, isSource, iterate, oneRun } from "../event-sources/iteration.js";
import { warnOnce } from "../warnings.js";
import { Queue } from "./async-queue.js";
/** @import { Hold, Nodes, Outcome, Steps, Tenant } from "../types.js" */

/**
 * @typedef {{ tenant: Tenant, input?: Record<string, unknown>, onTakeover?: "replay" | "continue", result?: boolean,
 *   maxCutOffs?: number }} Options
 */

/** How many events of a source may wait while an append is in progress. */
const ahead = 1000;
/** How long a host waits for the terminal event that the cluster writes, and how often it polls for it. */
const endWaitMs = 5000;
const endPollMs = 20;

/**
 * Calls an agent and writes its run, until the agent or the run ends. It does not reject.
 * @param {Nodes} nodes
 * @param {Hold} hold
 * @param {Steps} steps
 * @param {() => any} agent returns a source of events, or uses steps
 * @param {Options} options
 * @returns {Promise<Outcome>}
 */
export async function recordRun(nodes, hold, steps, agent, options) {
  const called = (async () => agent())();
  const settled = unlessAborted(called, steps.halted); // an agent that catches all errors may never end
  const wantsResult = Boolean(hold.claim?.callerRunId || options.result);
  try {
    // Whether the agent has returned a result instead of events.
    const isValue = await settled.then(
      (result) => (wantsResult ? !isSource(result) : steps.hasAgent && isResult(result)),
      () => false,
    );
    hold.signal.throwIfAborted();
    if (isValue) void steps.ready(); // an agent may return before its first step
    if (steps.used) return await endSteps(hold, steps, settled, options.result);
  } catch (error) {
    steps.forbid();
    called.then((source) => iterate(source).return?.()).catch(() => {});
    return leave(nodes, hold, error, steps.used ? steps.functionsReturned() : called);
  }

  // The agent has used no steps, so it returns events.
  steps.forbid();
  settled.then(
    () => {
      steps.remains.returnsEvents = true;
    },
    () => {},
  );
  return recordSource(nodes, hold, () => called, options);
}

/**
 * Ends the run of an agent that uses steps, after the last of them.
 * @param {Hold} hold
 * @param {Steps} steps
 * @param {Promise<unknown>} called
 * @param {boolean | undefined} showsResult whether RUN_FINISHED gets what the agent returns
 * @returns {Promise<Outcome>}
 */
async function endSteps(hold, steps, called, showsResult) {
  try {
    const hasReturned = await called.then(
      () => true,
      () => false,
    );
    const finished = await unlessAborted(steps.finish(hasReturned), hold.signal);
    const result = await called;
    if (isSource(result)) throw new TypeError("an agent that uses steps cannot return events. Use `step.emit`");
    const isChild = Boolean(hold.claim?.callerRunId);
    const status = statusOf(finished);
    const storesResult = (isChild || showsResult) && status === "completed";
    const storedResult = storesResult ? await steps.answerOf(result) : undefined;
    // A caller reads the result of its child from RUN_FINISHED, or else from a step record.
    const needsRecord = isChild && !showsResult && storedResult !== undefined;
    const records = needsRecord ? [stepRecord({ returned: storedResult })] : [];
    const terminalEvent = showsResult ? { ...finished, result: storedResult } : finished;
    const events = checkOneAppend([...records, terminalEvent].map(write));
    if (steps.hasFunctions) await awaitFunctions(hold, steps, status);
    await hold.appendWhole(events);
    return { status, tail: hold.tail, ...(result !== undefined && { result }) };
  } catch (error) {
    hold.signal.throwIfAborted();
    if (await steps.giveBack()) return { status: "released", tail: hold.tail, error };
    if (steps.hasFunctions) await awaitFunctions(hold, steps, "failed");
    return fail(hold, error, errorEvent(error, steps.usage), steps.hidesRecords);
  }
}

/**
 * Resolves when the run may end with a status. It rejects if the work stops meanwhile.
 * @param {Hold} hold it can be from an older copy of this package
 * @param {Steps} steps
 * @param {Outcome["status"]} status
 */
async function awaitFunctions(hold, steps, status) {
  await hold.awaitFunctionsBefore?.(status, steps.functionsReturned());
  hold.signal.throwIfAborted();
}

/**
 * Appends the events of a source to a run. One loop reads the source into a queue, and another one appends them.
 * @param {Nodes} nodes
 * @param {Hold} hold
 * @param {() => any} source
 * @param {Options} options
 * @returns {Promise<Outcome>}
 */
async function recordSource(nodes, hold, source, { tenant, input, onTakeover = "replay", maxCutOffs = Infinity }) {
  /** @type {Queue<string>} */
  const queue = new Queue(ahead);
  const unfollow = onAbort(hold.signal, (reason) => queue.fail(reason));

  /** @type {AsyncIterator<any> | Iterator<any> | undefined} */
  let iterator;
  /** @type {any} */
  let last;
  /** @type {{ error: unknown } | undefined} */
  let thrown;
  const read = async () => {
    try {
      iterator = iterate(await source());
      // Each serverless invocation starts the agent again, so an agent that needs longer would never finish.
      const takeovers = hold.leases - 1;
      if (onTakeover === "replay" && takeovers > maxCutOffs) {
        Promise.resolve(iterator.return?.()).catch(() => {});
        throw outlasted("The agent", takeovers);
      }
      const begun = hold.takenOver && onTakeover === "continue";
      let events = oneRun(iterator, hold, { tenant, input, begun });
      if (begun && hold.tail > 1)
        events = afterEarlierHosts(events, nodes, hold, tenant.received({ runId: hold.runId }).runId);
      for await (const event of events) {
        if (last === undefined && onTakeover === "replay") hold.replay();
        last = event;
        if (event.type === "TOOL_CALL_RESULT" && onTakeover === "replay" && hold.served) {
          warnOnce(
            "an agent that returns events has run a tool. After a crash, the next host runs all its tools again. Use steps, or `invoke` of an adapter.",
          );
        }
        if (!(await queue.put(write(event)))) break;
      }
    } catch (error) {
      thrown = { error };
      // If an earlier host has begun a reply, the run stays open for a host that can repeat it.
      if (last === undefined && onTakeover === "replay" && !hold.served && hold.tail > 1) hold.replay();
    }
    queue.end();
  };
  const reading = read(); // an agent that does not listen to the signal may never end

  try {
    for (;;) {
      const events = await queue.take();
      if (events.length === 0) break;
      await hold.append(events);
    }
    await hold.flush();
    if (thrown && hold.served && last === undefined) {
      // The cluster was the cause, so another host tries.
      if (hasCode(thrown.error, "unreachable", "unavailable", "overloaded")) throw thrown.error;
      return await fail(hold, thrown.error, errorEvent(thrown.error));
    }
    if (thrown) return await fail(hold, thrown.error);
    return { status: statusOf(last), tail: hold.tail };
  } catch (error) {
    queue.fail(error);
    Promise.resolve(iterator?.return?.()).catch(() => {});
    if (!hold.signal.aborted && isRefusedEvent(error))
      return fail(hold, error).catch((e) => leave(nodes, hold, e, reading));
    return leave(nodes, hold, error, reading);
  } finally {
    unfollow();
  }
}

/**
 * Returns what became of a run that ended with this event.
 * @param {any} end
 * @returns {Outcome["status"]}
 */
function statusOf(end) {
  if (end.type === "RUN_ERROR") return "failed";
  const outcome = end.outcome?.type;
  if (outcome === "interrupt") return "waiting";
  return outcome === "cancelled" ? "cancelled" : "completed";
}

/**
 * Ends the run with an error of its source.
 * @param {Hold} hold
 * @param {any} error
 * @param {object} [end] the RUN_ERROR
 * @param {boolean} [withCause] whether a step record with the exception precedes it
 * @returns {Promise<Outcome>}
 */
async function fail(hold, error, end, withCause = hold.served) {
  const { runId, threadId } = hold;
  const code = error?.code;
  const events = [
    end ?? {
      type: "RUN_ERROR",
      message: String(error?.message || error || "the agent failed"),
      ...(typeof code === "string" && { code }),
    },
  ];
  if (hold.tail === 0) events.unshift({ type: "RUN_STARTED", threadId, runId });
  const storesCause = withCause && !hold.replays;
  const isStored =
    storesCause && (await appendUnlessRefused(hold, events.toSpliced(-1, 0, stepRecord(agentFailureOf(error)))));
  if (!isStored) {
    await hold.append(events.map(write));
    await hold.flush();
  }
  return { status: "failed", tail: hold.tail, error };
}

/**
 * Appends events, and reports false if they are rejected because of their content.
 * @param {Hold} hold
 * @param {object[]} events
 */
const appendUnlessRefused = (hold, events) =>
  hold.appendWhole(events.map(write)).then(
    () => true,
    (error) => (isRefusedEvent(error) ? false : Promise.reject(error)),
  );

/**
 * Ends the work on a run after a cancel, a lost lease or an error, and returns the outcome.
 * @param {Nodes} nodes
 * @param {Hold} hold
 * @param {unknown} error
 * @param {Promise<unknown>} returned settles when the code of the run can have no further effect
 * @returns {Promise<Outcome>}
 */
async function leave(nodes, hold, error, returned) {
  if (hasCode(error, "cancelled")) {
    await hold.awaitFunctions?.(returned); // it can be from an older copy of this package
    await hold.release(0).catch(() => {}); // the cluster closes what is open
    const run = await ended(nodes, hold);
    const { status, tail } = run;
    // The agent's own terminal event may have arrived before the cancel took effect.
    const hasEndedByItself = status === "completed" || status === "waiting" || status === "failed";
    return timeoutIn(run) ?? { status: hasEndedByItself ? status : "cancelled", tail };
  }
  if (hasCode(error, "fenced", "epoch_required")) return { status: "fenced", tail: hold.tail, error };
  if (hasCode(error, "run_ended", "run_deleted")) {
    const run = await ended(nodes, hold);
    const { status, tail } = run;
    return timeoutIn(run) ?? (status === "cancelled" ? { status, tail } : { status: "ended", tail, error });
  }
  if (error instanceof CallInDoubt) {
    // Only the end of the run keeps the call from creating its child. After a release, another host would repeat the
    // steps that are in progress.
    await hold.awaitFunctionsBefore?.("failed", returned);
    const end = write({ type: "RUN_ERROR", message: error.message, code: error.code });
    const isStored = await hold.appendLast([end]).then(
      () => true,
      () => false,
    );
    if (isStored) return { status: "failed", tail: await tailOf(nodes, hold), error };
  }
  const isReleased = hasCode(error, "released");
  const givingUp = hold.served && !isReleased ? abandon(hold, error) : hold.release();
  await givingUp.catch(() => {});
  return { status: "released", tail: await tailOf(nodes, hold), ...(!isReleased && { error }) };
}

/**
 * Returns the outcome of a run that has timed out. The cluster stops its host as for a cancel.
 * @param {Awaited<ReturnType<typeof ended>>} run
 * @returns {Outcome | undefined}
 */
const timeoutIn = ({ error, tail }) =>
  error?.code === "run_timeout"
    ? { status: "failed", tail, error: new RunlogError(error.code, error.message) }
    : undefined;

/**
 * Gives up a run of `serve` after an error. After a release, the run and its error would come back at once, endlessly.
 * So this lets the lease expire, which the cluster counts as a takeover. No host can continue a run whose replay has
 * diverged, so such a run ends.
 * @param {Hold} hold
 * @param {unknown} error
 */
async function abandon(hold, error) {
  hold.over = true;
  if (hasCode(error, "diverged"))
    await hold.appendLast([
      write({ type: "RUN_ERROR", message: "The answer was interrupted. Please ask again.", code: "diverged" }),
    ]);
}

/**
 * Returns the tail of a released run. It reads the run, because the response to the last append may have got lost.
 * @param {Nodes} nodes
 * @param {Hold} hold
 * @returns {Promise<number>}
 */
async function tailOf(nodes, hold) {
  const run = await lastLook(nodes, hold);
  return run?.epoch === hold.epoch ? run.tail : hold.tail;
}

/**
 * Reads a run after the end of the work. It returns undefined if that fails.
 * @param {Nodes} nodes
 * @param {Hold} hold
 */
const lastLook = (nodes, hold) =>
  readRun(nodes, hold.runId, hold.lastRequest).catch((error) =>
    error instanceof RunlogError ? undefined : Promise.reject(error),
  );

/**
 * Waits for the terminal event that the cluster writes, and returns the run. If that fails, it returns only the known
 * tail.
 * @param {Nodes} nodes
 * @param {Hold} hold
 * @returns {Promise<{ status?: string, tail: number, error?: { code?: string, message: string } }>}
 */
async function ended(nodes, hold) {
  const deadline = Date.now() + endWaitMs;
  while (Date.now() < deadline) {
    const run = await lastLook(nodes, hold);
    if (!run) break;
    if (run.ended) return run;
    await pause(endPollMs);
  }
  return hold;
}
