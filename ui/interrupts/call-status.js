// What has happened to each tool call of a transcript. A call that has not run must never look as if it had.
//
// A call that needs approval involves two runs. The first makes the call, and ends with an interrupt (its `runId`). A
// later run brings the person's decision (its `byRunId`), and executes the call if it is approved. An `Approval` is the
// newest interrupt about a call, whether it is pending, approved or denied.
import { approvalsOf } from "./call-interrupt-matching.js";

/** @import { CallStatus, Interrupt, Message, Thread } from "../types.d.ts" */
/** @import { Branch } from "../thread-branch.js" */
/** @import { Approval, MadeCall } from "./call-interrupt-matching.js" */

/**
 * Returns the status of each call of a branch, by its id.
 * @param {Thread} thread
 * @param {Branch} branch
 * @returns {Map<string, CallStatus>}
 */
export function statusesInThread(thread, { messages, messageRunIds = [], runIds }) {
  const interrupts = thread.interrupts.filter((entry) => runIds.includes(entry.runId));
  const working = workingRuns(thread);
  const calls = messages.flatMap((m, i) => (m.toolCalls ?? []).map((call) => ({ ...call, runId: messageRunIds[i] })));
  const results = new Map(
    messages.flatMap((m, i) => (m.role === "tool" ? [[m.toolCallId, { ...m, runId: messageRunIds[i] }]] : [])),
  );
  const approvals = approvalsOf(calls, interrupts);
  // The interrupts whose decision a host is carrying out now.
  const resumed = interrupts.filter(({ byRunId }) => byRunId && working.has(byRunId));

  /**
   * @param {MadeCall} call
   * @returns {CallStatus}
   */
  function statusOf({ id, runId = "" }) {
    const approval = approvals.get(id);
    const result = results.get(id);
    if (result) return statusWithResult(result, approval, working);
    // A call without a result runs if a host works on the run that made it, or has resumed an interrupt. That can be
    // any interrupt of the run that asked about this call or, if none asked, of the run that made the call.
    const isRunning = working.has(runId) || resumed.some((entry) => entry.runId === (approval?.runId ?? runId));
    // A call never counts as running if its interrupt is pending, was denied, or has expired without a decision.
    return statusIfNotApproved(approval) ?? (isRunning && approval?.status !== "expired" ? "running" : "unfinished");
  }
  return new Map(calls.map((call) => [call.id, statusOf(call)]));
}

/**
 * Returns the status of a call that has a result. An interrupt reopens if the run with its decision fails. So a result
 * can belong to an earlier decision than the newest one.
 * @param {Message & {runId?: string}} result
 * @param {Approval | undefined} approval
 * @param {Set<string>} working from workingRuns
 * @returns {CallStatus}
 */
function statusWithResult(result, approval, working) {
  const status = statusOfResult(result);
  if (!approval?.byRunId || status === "interrupted") return status;
  if (result.runId !== approval.byRunId) {
    // For example, the call was denied, that run failed, and now the call is approved. The old result no longer counts.
    const isApprovedNow = status === "denied" && !approval.isDenied && working.has(approval.byRunId);
    return isApprovedNow ? "running" : status;
  }
  // `guardsCall` means that the call runs only after an approval. After a denial, its result can only report that.
  return approval.isDenied && approval.guardsCall ? "denied" : status;
}

/**
 * Returns the status of each call of one run that has no result yet, as far as the run's interrupts determine it.
 * @param {Interrupt[]} interrupts
 * @param {Message[]} messages
 * @returns {Map<string, CallStatus | undefined>}
 */
export function statusesInRun(interrupts, messages) {
  const calls = messages
    .flatMap((m) => m.toolCalls ?? [])
    .filter(({ id }) => !messages.some((m) => m.toolCallId === id));
  const approvals = approvalsOf(
    calls.map((call) => ({ ...call, runId: interrupts[0]?.runId })),
    interrupts,
  );
  return new Map(calls.map(({ id }) => [id, statusIfNotApproved(approvals.get(id))]));
}

/**
 * @param {Message} result
 * @returns {CallStatus}
 */
export function statusOfResult({ metadata, error }) {
  if (metadata?.denied === true || metadata?.tanstack?.toolResultOutcome === "denied") return "denied";
  if (metadata?.interrupted === true) return "interrupted";
  return metadata?.failed === true || error ? "failed" : "completed";
}

/**
 * Returns "approval" for a call that waits for a decision, "denied" after a denial, and otherwise undefined.
 * @param {Approval | undefined} approval
 * @returns {CallStatus | undefined}
 */
function statusIfNotApproved(approval) {
  if (approval?.status === "pending") return "approval";
  return approval?.isDenied ? "denied" : undefined;
}

/**
 * Returns the ids of the run on which a host works, and of the runs that it retries. A started run that waits for a
 * time, a message or a child also counts, because one of its tools can be waiting.
 * @param {Thread} thread
 */
function workingRuns({ activeRun, runs }) {
  /** @type {Set<string>} */
  const ids = new Set();
  if (!activeRun) return ids;
  const { wait, epoch } = activeRun;
  // `wait` is set while the run has no host. An epoch above 0 means that it has had one, so it has started.
  const isWorking = !wait || (epoch > 0 && ["time", "message", "calls"].includes(wait.for));
  if (!isWorking) return ids;
  /** @type {string | undefined} */
  let id = activeRun.runId;
  while (id && !ids.has(id)) {
    ids.add(id);
    id = [activeRun, ...runs].find((run) => run.runId === id)?.retryOf;
  }
  return ids;
}
