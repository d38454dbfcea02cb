// Ends a run whose agent has returned or thrown: waits for its open steps, and appends the terminal event.
//
// That is RUN_FINISHED or RUN_ERROR. All readers see this event. So what only hosts may see, such as a child's result
// or the details of an exception, goes into a step record just before it.
import { resultDroppedKey } from "../client/run-result.js";
import { isSource } from "../event-sources/source-iteration.js";
import { stepRecord } from "../events.js";
import { checkOneAppend, serializeEvent } from "../lease/append-size-limits.js";
import { isRefusedEvent } from "../lease/held-run-errors.js";
import { unlessAborted } from "../platform/timers.js";
import { isModelCall } from "../records/dropped-model-calls.js";
import { agentFailureOf } from "../records/failures.js";
import { errorEvent } from "../records/terminal-event.js";
import { typesKey } from "../value-codec.js";
import { rejectFailedLastCall } from "./failed-last-call-check.js";
/** @import { Execution, HeldRun, Nodes, Outcome } from "../types.js" */

/**
 * Ends the run of an agent that uses steps, after the last of them.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 * @param {Promise<unknown>} agentResult
 * @param {boolean | undefined} publishesResult whether RUN_FINISHED gets what the agent returns
 * @returns {Promise<Outcome>}
 */
export async function endRunWithSteps(nodes, heldRun, execution, agentResult, publishesResult) {
  try {
    const hasReturned = await agentResult.then(
      () => true,
      () => false,
    );
    const finishedEvent = await unlessAborted(execution.finish(hasReturned), heldRun.signal);
    const result = await agentResult;
    if (isSource(result)) throw new TypeError("an agent that uses steps cannot return events. Use `step.emit`");
    const status = statusOf(finishedEvent);
    const encoded = storesResult(heldRun, status, publishesResult) ? await execution.answerOf(result) : undefined;
    // A result that somebody gets can be the agent's fallback for a failed model call. The caller of `record` gets each.
    const deliveredResult = encoded?.value ?? (heldRun.served ? undefined : result);
    if (status === "completed" && (deliveredResult ?? "") === "") await rejectFailedLastCall(nodes, heldRun, execution);
    const dropsResult = status === "completed" && !publishesResult && result !== undefined && result !== null;
    const end = dropsResult ? withMetadata(finishedEvent, { [resultDroppedKey]: true }) : finishedEvent;
    const events = checkOneAppend(lastEventsOf(end, encoded, publishesResult).map(serializeEvent));
    // The function of a step can still run after its step has ended.
    if (execution.hasFunctions) await awaitFunctions(heldRun, execution, status);
    await heldRun.appendWhole(events);
    return { status, tail: heldRun.tail, ...(result !== undefined && { result }) };
  } catch (error) {
    heldRun.signal.throwIfAborted();
    // If this host's code does not fit the run's records, `giveBack` leaves the run to a host whose code may fit.
    if (await execution.giveBack()) return { status: "released", tail: heldRun.tail, error };
    if (execution.hasFunctions) await awaitFunctions(heldRun, execution, "failed");
    // The durable fetch gives a library the failure of a call as a response.
    const hasUntracedFailure = execution.scope().notes.some(({ failedCall = "" }) => isModelCall(failedCall));
    return failRun(heldRun, error, errorEvent(error, execution.usage), { withCause: true, hasUntracedFailure });
  }
}

/**
 * Reports whether the log gets the agent's result: for its readers, or for the run that has called this one.
 * @param {HeldRun} heldRun
 * @param {Outcome["status"]} status
 * @param {boolean | undefined} publishesResult
 */
function storesResult(heldRun, status, publishesResult) {
  const isChild = Boolean(heldRun.claim?.callerRunId);
  return (isChild || publishesResult) && status === "completed";
}

/**
 * @param {{ metadata?: object }} event
 * @param {object} fields
 */
const withMetadata = (event, fields) => ({ ...event, metadata: { ...event.metadata, ...fields } });

/**
 * Returns the events of the last append. A result that is not published goes into a step record, for the caller.
 * @param {object} finishedEvent the RUN_FINISHED
 * @param {{ value: unknown, types?: unknown } | undefined} result undefined if the log does not get it
 * @param {boolean | undefined} publishesResult
 * @returns {object[]}
 */
function lastEventsOf(finishedEvent, result, publishesResult) {
  if (result === undefined) return [finishedEvent];
  const { value, types } = result;
  if (!publishesResult) return [stepRecord({ returned: value, types }), finishedEvent];
  const end = types ? withMetadata(finishedEvent, { [typesKey]: types }) : finishedEvent;
  return [{ ...end, result: value }];
}

/**
 * Delays the end of a run while the function of a step still runs, as it can after a timeout. The run waits only if an
 * end with this status would start a deferred child, and only for a limited time. This rejects if the work on the run
 * stops meanwhile.
 * @param {HeldRun} heldRun
 * @param {Execution} execution
 * @param {Outcome["status"]} status
 */
async function awaitFunctions(heldRun, execution, status) {
  await heldRun.awaitFunctionsBefore(status, execution.functionsReturned());
  heldRun.signal.throwIfAborted();
}

/**
 * Returns what became of a run that ended with this event.
 * @param {any} end
 * @returns {Outcome["status"]}
 */
export function statusOf(end) {
  if (end.type === "RUN_ERROR") return "failed";
  const outcome = end.outcome?.type;
  if (outcome === "interrupt") return "waiting";
  return outcome === "cancelled" ? "cancelled" : "completed";
}

/**
 * Ends a run with RUN_ERROR.
 * @param {HeldRun} heldRun
 * @param {any} error
 * @param {object} [end] the RUN_ERROR. By default, it has the message of the error
 * @param {Object} [options]
 * @param {boolean} [options.withCause] whether a step record with the exception precedes it. By default, it does if a
 *   claim has assigned the run
 * @param {boolean} [options.hasUntracedFailure] see `agentFailureOf`
 * @returns {Promise<Outcome>}
 */
export async function failRun(heldRun, error, end, { withCause = heldRun.served, hasUntracedFailure } = {}) {
  const { runId, threadId } = heldRun;
  const events = [end ?? runErrorOf(error)];
  if (heldRun.tail === 0) events.unshift({ type: "RUN_STARTED", threadId, runId });
  // During a replay of events, each event is compared with the log, and no step record is added.
  const storesCause = withCause && !heldRun.replays;
  const withRecord = () => events.toSpliced(-1, 0, stepRecord(agentFailureOf(error, hasUntracedFailure)));
  const isStored = storesCause && (await appendUnlessRefused(heldRun, withRecord()));
  // If the record is not wanted, or the cluster has refused it, the run ends without it.
  if (!isStored) {
    await heldRun.append(events.map(serializeEvent));
    await heldRun.flush();
  }
  return { status: "failed", tail: heldRun.tail, error };
}

/**
 * @param {any} error
 * @returns {object}
 */
function runErrorOf(error) {
  const code = error?.code;
  return {
    type: "RUN_ERROR",
    message: String(error?.message || error || "the agent failed"),
    ...(typeof code === "string" && { code }),
  };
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
