// Executes an agent for a held run, and ends the run. An agent either uses steps, which write their own events, or
// returns a source of events, which this module appends. If the work stops early, it finds out what became of the run.
//
// `steps` (steps/execution.js) executes the steps of the run. `steps.used` says whether the agent has used any, and
// `steps.forbid()` rejects all further ones. `steps.halted` aborts when no step may begin, for example after a cancel.
// `heldRun.served` says that the run comes from a claim of `serve`, so that the cluster can give it to another host.
import { readRun } from "../cluster/api-paths.js";
import { CallInDoubt } from "../cluster/rejections.js";
import { RunlogError, hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { isRefusedEvent, tooManyCutOffsError } from "../lease/held-run-errors.js";
import { checkOneAppend, serializeEvent } from "../lease/append-size-limits.js";
import { pause, unlessAborted } from "../platform/timers.js";
import { onAbort } from "../platform/abort-signals.js";
import { errorEvent } from "../records/terminal-event.js";
import { agentFailureOf } from "../records/failures.js";
import { afterEarlierHosts } from "../event-sources/takeover-continuation.js";
import { isResult, isSource, iterate, asOneRun } from "../event-sources/source-iteration.js";
import { warnOnce } from "../warnings.js";
import { Queue } from "./async-queue.js";
/** @import { HeldRun, Nodes, Outcome, Steps, Tenant } from "../types.js" */

/**
 * @typedef {{ tenant: Tenant, input?: Record<string, unknown>, onTakeover?: "replay" | "continue", result?: boolean,
 *   maxCutOffs?: number }} Options
 */

/** How many events of a source may wait while an append is in progress. */
const maxQueuedEvents = 1000;
/** How long a host waits for the terminal event that the cluster writes, and how often it polls for it. */
const endWaitMs = 5000;
const endPollMs = 20;

/**
 * Calls an agent and writes its run, until the agent or the run ends. It does not reject.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Steps} steps
 * @param {() => any} agent returns a source of events, or uses steps
 * @param {Options} options
 * @returns {Promise<Outcome>}
 */
export async function recordRun(nodes, heldRun, steps, agent, options) {
  const called = (async () => agent())();
  const settled = unlessAborted(called, steps.halted); // an agent that catches all errors may never end
  const wantsResult = Boolean(heldRun.claim?.callerRunId || options.result);
  try {
    // Whether the agent has returned a result instead of events.
    const isValue = await settled.then(
      (result) => (wantsResult ? !isSource(result) : steps.hasAgent && isResult(result)),
      () => false,
    );
    heldRun.signal.throwIfAborted();
    if (isValue) void steps.ready(); // sets `used`, because an agent may return before its first step
    if (steps.used) return await endSteps(heldRun, steps, settled, options.result);
  } catch (error) {
    steps.forbid();
    called.then((source) => iterate(source).return?.()).catch(() => {});
    return stopWork(nodes, heldRun, error, steps.used ? steps.functionsReturned() : called);
  }

  // The agent has used no steps, so it returns events.
  steps.forbid();
  settled.then(
    () => {
      // `remains` outlives the run. With this flag, the durable fetch passes the requests of this agent's code through.
      steps.remains.returnsEvents = true;
    },
    () => {},
  );
  return recordSource(nodes, heldRun, () => called, options);
}

/**
 * Ends the run of an agent that uses steps, after the last of them.
 * @param {HeldRun} heldRun
 * @param {Steps} steps
 * @param {Promise<unknown>} called
 * @param {boolean | undefined} publishesResult whether RUN_FINISHED gets what the agent returns
 * @returns {Promise<Outcome>}
 */
async function endSteps(heldRun, steps, called, publishesResult) {
  try {
    const hasReturned = await called.then(
      () => true,
      () => false,
    );
    const finished = await unlessAborted(steps.finish(hasReturned), heldRun.signal);
    const result = await called;
    if (isSource(result)) throw new TypeError("an agent that uses steps cannot return events. Use `step.emit`");
    const isChild = Boolean(heldRun.claim?.callerRunId);
    // `answerOf` converts the agent's return value to JSON.
    const status = statusOf(finished);
    const storesResult = (isChild || publishesResult) && status === "completed";
    const storedResult = storesResult ? await steps.answerOf(result) : undefined;
    // A caller reads the result of its child from RUN_FINISHED, or else from a step record.
    const needsRecord = isChild && !publishesResult && storedResult !== undefined;
    const records = needsRecord ? [stepRecord({ returned: storedResult })] : [];
    const terminalEvent = publishesResult ? { ...finished, result: storedResult } : finished;
    const events = checkOneAppend([...records, terminalEvent].map(serializeEvent));
    // The function of a step that has timed out can still be running.
    if (steps.hasFunctions) await awaitFunctions(heldRun, steps, status);
    await heldRun.appendWhole(events);
    return { status, tail: heldRun.tail, ...(result !== undefined && { result }) };
  } catch (error) {
    heldRun.signal.throwIfAborted();
    // If this host's code does not fit the run's records, `giveBack` leaves the run to a host whose code may fit.
    if (await steps.giveBack()) return { status: "released", tail: heldRun.tail, error };
    if (steps.hasFunctions) await awaitFunctions(heldRun, steps, "failed");
    // The exception goes into a step record only if the cluster hides such records from readers (`hidesRecords`).
    return fail(heldRun, error, errorEvent(error, steps.usage), steps.hidesRecords);
  }
}

/**
 * Resolves when the run may end with a status. It rejects if the work stops meanwhile.
 * @param {HeldRun} heldRun it can be from an older copy of this package
 * @param {Steps} steps
 * @param {Outcome["status"]} status
 */
async function awaitFunctions(heldRun, steps, status) {
  await heldRun.awaitFunctionsBefore?.(status, steps.functionsReturned());
  heldRun.signal.throwIfAborted();
}

/**
 * Appends the events of a source to a run. One loop reads the source into a queue, and another one appends them.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {() => any} source
 * @param {Options} options
 * @returns {Promise<Outcome>}
 */
async function recordSource(nodes, heldRun, source, { tenant, input, onTakeover = "replay", maxCutOffs = Infinity }) {
  // A source has no step records. After a takeover, the agent either repeats all its events, which are then compared
  // with the log ("replay"), or sends only the new ones ("continue").
  /** @type {Queue<string>} */
  const queue = new Queue(maxQueuedEvents);
  const stopListening = onAbort(heldRun.signal, (reason) => queue.fail(reason));

  /** @type {AsyncIterator<any> | Iterator<any> | undefined} */
  let iterator;
  /**
   * The last event that the source has sent.
   * @type {any}
   */
  let lastEvent;
  /**
   * Set if reading the source has thrown.
   * @type {{ error: unknown } | undefined}
   */
  let thrown;
  const read = async () => {
    try {
      iterator = iterate(await source());
      // Each serverless invocation starts the agent again, so an agent that needs longer would never finish. `leases`
      // counts the run's leases, including this one.
      const takeovers = heldRun.leases - 1;
      if (onTakeover === "replay" && takeovers > maxCutOffs) {
        Promise.resolve(iterator.return?.()).catch(() => {});
        throw tooManyCutOffsError("The agent", takeovers);
      }
      const begun = heldRun.takenOver && onTakeover === "continue";
      // `asOneRun` makes the source's events those of this run, with one RUN_STARTED and one terminal event.
      let events = asOneRun(iterator, heldRun, { tenant, input, begun });
      if (begun && heldRun.tail > 1)
        events = afterEarlierHosts(events, nodes, heldRun, tenant.received({ runId: heldRun.runId }).runId);
      for await (const event of events) {
        // From `replay()` on, `append` compares the events with the log, and writes only those that the log lacks.
        if (lastEvent === undefined && onTakeover === "replay") heldRun.replay();
        lastEvent = event;
        if (event.type === "TOOL_CALL_RESULT" && onTakeover === "replay" && heldRun.served) {
          warnOnce(
            "an agent that returns events has run a tool. After a crash, the next host runs all its tools again. Use steps, or `invoke` of an adapter.",
          );
        }
        if (!(await queue.put(serializeEvent(event)))) break;
      }
    } catch (error) {
      thrown = { error };
      // If an earlier host has begun a reply, the run stays open for a host that can repeat it.
      if (lastEvent === undefined && onTakeover === "replay" && !heldRun.served && heldRun.tail > 1) heldRun.replay();
    }
    queue.end();
  };
  // This is not awaited, because an agent that does not listen to the signal may never end.
  const reading = read();

  try {
    for (;;) {
      const events = await queue.take();
      if (events.length === 0) break;
      await heldRun.append(events);
    }
    await heldRun.flush();
    if (thrown && heldRun.served && lastEvent === undefined) {
      // The cluster was the cause, so another host tries.
      if (hasCode(thrown.error, "unreachable", "unavailable", "overloaded")) throw thrown.error;
      return await fail(heldRun, thrown.error, errorEvent(thrown.error));
    }
    if (thrown) return await fail(heldRun, thrown.error);
    return { status: statusOf(lastEvent), tail: heldRun.tail };
  } catch (error) {
    queue.fail(error);
    Promise.resolve(iterator?.return?.()).catch(() => {});
    if (!heldRun.signal.aborted && isRefusedEvent(error))
      return fail(heldRun, error).catch((e) => stopWork(nodes, heldRun, e, reading));
    return stopWork(nodes, heldRun, error, reading);
  } finally {
    stopListening();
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
 * @param {HeldRun} heldRun
 * @param {any} error
 * @param {object} [end] the RUN_ERROR
 * @param {boolean} [withCause] whether a step record with the exception precedes it
 * @returns {Promise<Outcome>}
 */
async function fail(heldRun, error, end, withCause = heldRun.served) {
  const { runId, threadId } = heldRun;
  const code = error?.code;
  const events = [
    end ?? {
      type: "RUN_ERROR",
      message: String(error?.message || error || "the agent failed"),
      ...(typeof code === "string" && { code }),
    },
  ];
  if (heldRun.tail === 0) events.unshift({ type: "RUN_STARTED", threadId, runId });
  const storesCause = withCause && !heldRun.replays;
  const isStored =
    storesCause && (await appendUnlessRefused(heldRun, events.toSpliced(-1, 0, stepRecord(agentFailureOf(error)))));
  if (!isStored) {
    await heldRun.append(events.map(serializeEvent));
    await heldRun.flush();
  }
  return { status: "failed", tail: heldRun.tail, error };
}

/**
 * Appends events, and reports false if they are rejected because of their content.
 * @param {HeldRun} heldRun
 * @param {object[]} events
 */
const appendUnlessRefused = (heldRun, events) =>
  heldRun.appendWhole(events.map(serializeEvent)).then(
    () => true,
    (error) => (isRefusedEvent(error) ? false : Promise.reject(error)),
  );

/**
 * Ends the work on a run after a cancel, a lost lease or an error, and returns the outcome.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @param {Promise<unknown>} returned settles when the code of the run can have no further effect
 * @returns {Promise<Outcome>}
 */
async function stopWork(nodes, heldRun, error, returned) {
  if (hasCode(error, "cancelled")) {
    await heldRun.awaitFunctions?.(returned); // it can be from an older copy of this package
    await heldRun.release(0).catch(() => {}); // the cluster closes what is open
    const run = await waitForEnd(nodes, heldRun);
    const { status, tail } = run;
    // The agent's own terminal event may have arrived before the cancel took effect.
    const hasEndedByItself = status === "completed" || status === "waiting" || status === "failed";
    return timeoutIn(run) ?? { status: hasEndedByItself ? status : "cancelled", tail };
  }
  if (hasCode(error, "fenced", "epoch_required")) return { status: "fenced", tail: heldRun.tail, error };
  if (hasCode(error, "run_ended", "run_deleted")) {
    const run = await waitForEnd(nodes, heldRun);
    const { status, tail } = run;
    return timeoutIn(run) ?? (status === "cancelled" ? { status, tail } : { status: "ended", tail, error });
  }
  if (error instanceof CallInDoubt) {
    // The host cannot tell whether a `run.call` has created its child. Only the end of the run keeps the call from
    // still doing so. After a release, another host would repeat the steps that are in progress.
    await heldRun.awaitFunctionsBefore?.("failed", returned);
    const end = serializeEvent({ type: "RUN_ERROR", message: error.message, code: error.code });
    const isStored = await heldRun.appendLast([end]).then(
      () => true,
      () => false,
    );
    if (isStored) return { status: "failed", tail: await tailOf(nodes, heldRun), error };
  }
  const isReleased = hasCode(error, "released");
  const givingUp = heldRun.served && !isReleased ? abandon(heldRun, error) : heldRun.release();
  await givingUp.catch(() => {});
  return { status: "released", tail: await tailOf(nodes, heldRun), ...(!isReleased && { error }) };
}

/**
 * Returns the outcome of a run that has timed out. The cluster stops its host as for a cancel.
 * @param {Awaited<ReturnType<typeof waitForEnd>>} run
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
 * @param {HeldRun} heldRun
 * @param {unknown} error
 */
async function abandon(heldRun, error) {
  // `over` ends the renewals of the lease.
  heldRun.over = true;
  if (hasCode(error, "diverged"))
    await heldRun.appendLast([
      serializeEvent({ type: "RUN_ERROR", message: "The answer was interrupted. Please ask again.", code: "diverged" }),
    ]);
}

/**
 * Returns the tail of a released run. It reads the run, because the response to the last append may have got lost.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @returns {Promise<number>}
 */
async function tailOf(nodes, heldRun) {
  const run = await tryReadRun(nodes, heldRun);
  return run?.epoch === heldRun.epoch ? run.tail : heldRun.tail;
}

/**
 * Reads a run after the end of the work. It returns undefined if that fails.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
const tryReadRun = (nodes, heldRun) =>
  readRun(nodes, heldRun.runId, heldRun.lastRequest).catch((error) =>
    error instanceof RunlogError ? undefined : Promise.reject(error),
  );

/**
 * Waits for the terminal event that the cluster writes, and returns the run. If that fails, it returns only the known
 * tail.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @returns {Promise<{ status?: string, tail: number, error?: { code?: string, message: string } }>}
 */
async function waitForEnd(nodes, heldRun) {
  const deadline = Date.now() + endWaitMs;
  while (Date.now() < deadline) {
    const run = await tryReadRun(nodes, heldRun);
    if (!run) break;
    if (run.ended) return run;
    await pause(endPollMs);
  }
  return heldRun;
}
