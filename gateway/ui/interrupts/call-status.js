// The status that the web UI shows for a tool call. It is the node's `outcome`, which comes from events alone. This file
// adds what no event tells: whether a host works on an open call, and whether a person can still decide on a waiting one.
import { hasLostHost } from "../wait-status.js";

/** @import { Call, CallStatus, Message, Run, Thread } from "../types.d.ts" */

/** @typedef {Pick<Call, "toolCallId" | "outcome" | "runId">} CallOfRun */

/**
 * Returns the status of each call in the messages of a branch, by its id.
 * @param {Thread} thread
 * @param {import("../thread-branch.js").Branch} branch
 * @param {Call[]} calls the tool history of the branch
 * @returns {Map<string, CallStatus>}
 */
export function statusesInThread(thread, { messages, messageRunIds = [], runIds }, calls) {
  const interrupts = thread.interrupts.filter((entry) => runIds.includes(entry.runId));
  const listed = new Map(calls.map((call) => [call.toolCallId, call]));
  const results = new Map(messages.filter((m) => m.role === "tool").map((m) => [m.toolCallId, m]));
  const statuses = new Map();
  for (const [i, { toolCalls }] of messages.entries()) {
    for (const { id } of toolCalls ?? []) {
      const unlisted = { toolCallId: id, runId: messageRunIds[i], outcome: outcomeOfUnlisted(results.get(id)) };
      statuses.set(id, statusInThread(listed.get(id) ?? unlisted, { ...thread, interrupts }));
    }
  }
  return statuses;
}

/**
 * @param {CallOfRun} call
 * @param {Thread} thread
 * @returns {CallStatus}
 */
export function statusInThread({ toolCallId, outcome, runId = "" }, thread) {
  if (outcome !== "open" && outcome !== "waiting") return outcome;
  const working = workingRuns(thread);
  const named = thread.interrupts.findLast((entry) => entry.interrupt.toolCallId === toolCallId);
  // An interrupt need not name its calls. And a run that resumes one can execute all open calls of the interrupted run.
  const ofRun = thread.interrupts.filter((entry) => entry.runId === (named?.runId ?? runId));
  if (outcome === "open")
    return working.has(runId) || ofRun.some(({ byRunId = "" }) => working.has(byRunId)) ? "running" : "open";
  // A thread that was read just before the run ended does not have its interrupts yet.
  const canBeDecided = working.has(runId) || (named ? [named] : ofRun).some((entry) => entry.status === "pending");
  return canBeDecided ? "waiting" : "closed";
}

/**
 * The status of a call on the page of a run whose thread is not loaded.
 * @param {Call} call
 * @param {Run} run at the shown moment
 * @returns {CallStatus}
 */
export function statusInRun({ outcome }, run) {
  const awaitsFirstHost = run.wait && run.epoch === 0;
  if (outcome === "open" && !run.ended && !awaitsFirstHost && !hasLostHost(run)) return "running";
  return outcome === "waiting" && run.pendingInterrupts === 0 ? "closed" : outcome;
}

/**
 * A call that appears only in an input or a snapshot is in no tool history, so the node gives it no outcome. It must not
 * look successful if its result says otherwise.
 * @param {Message | undefined} result
 * @returns {Call["outcome"]}
 */
export function outcomeOfUnlisted(result) {
  if (!result) return "open";
  const { metadata, error } = result;
  if (metadata?.denied === true || metadata?.tanstack?.toolResultOutcome === "denied") return "denied";
  if (metadata?.interrupted === true) return "interrupted";
  return metadata?.failed === true || error ? "failed" : "succeeded";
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
  if (!isWorking || hasLostHost(activeRun)) return ids;
  /** @type {string | undefined} */
  let id = activeRun.runId;
  while (id && !ids.has(id)) {
    ids.add(id);
    id = [activeRun, ...runs].find((run) => run.runId === id)?.retryOf;
  }
  return ids;
}
