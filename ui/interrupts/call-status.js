// What has happened to each tool call of a transcript. A call that has not run must never look as if it had.
//
// For example, run r1 makes the call c1, and ends with an interrupt. Run r2 brings the person's decision, and executes
// c1 if it is approved. The `Approval` of c1 is its newest interrupt, whatever the decision: here it has the `runId` r1
// and the `byRunId` r2.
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
    const undecidedOrDenied = statusIfNotApproved(approval);
    if (undecidedOrDenied) return undecidedOrDenied;
    if (approval?.status === "expired") return "unfinished";
    if (working.has(runId)) return "running";
    // While a host works on r2, all open calls of r1 can run, also those that needed no approval.
    const interruptedRunId = approval?.runId ?? runId;
    return resumed.some((entry) => entry.runId === interruptedRunId) ? "running" : "unfinished";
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
  // A call that needs an approval does not run after a denial, so its result can only report that.
  return approval.isDenied && approval.callNeedsApproval ? "denied" : status;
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
