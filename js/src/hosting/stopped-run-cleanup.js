// A host's work on a run can stop before the agent has ended. This file does what is left, and returns the outcome:
//
//   reason of the stop                  the host                                    usual status of the outcome
//   somebody has cancelled the run      releases it, so that the cluster ends it    "cancelled"
//   another host has the run            does nothing                                "fenced"
//   the run was ended or deleted        reads how it has ended                      "ended"
//   any other, such as a drain          gives it up, for another host to continue   "released"
//
// If no node confirms the end of a run, the status is "released", because the run may still be open.
import { readRun } from "../cluster/api-paths.js";
import { CallInDoubt } from "../cluster/proxy-rejected-writes.js";
import { RunlogError, hasCode } from "../errors.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { pause } from "../platform/timers.js";
/** @import { HeldRun, Nodes, Outcome } from "../types.js" */

/** How long a host waits for the terminal event that the cluster writes, and how often it polls for it. */
const endWaitMs = 5000;
const endPollMs = 20;

/**
 * Leaves a run whose work has stopped, and returns the outcome.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {unknown} error why the work has stopped
 * @param {Promise<unknown>} codeEnded settles when the code of the run can have no further effect
 * @returns {Promise<Outcome>}
 */
export function leaveRun(nodes, heldRun, error, codeEnded) {
  if (hasCode(error, "cancelled")) return leaveCancelledRun(nodes, heldRun, error, codeEnded);
  if (hasCode(error, "fenced", "epoch_required"))
    return Promise.resolve({ status: "fenced", tail: heldRun.tail, error });
  if (hasCode(error, "run_ended", "run_deleted")) return leaveEndedRun(nodes, heldRun, error);
  return giveUpRun(nodes, heldRun, error, codeEnded);
}

/**
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @param {Promise<unknown>} codeEnded
 * @returns {Promise<Outcome>}
 */
async function leaveCancelledRun(nodes, heldRun, error, codeEnded) {
  // If the run's end would start other work, such as the next run under a concurrency limit, let the code end first.
  await heldRun.awaitFunctions(codeEnded);
  await heldRun.release(0).catch(() => {}); // with 0 ms for a takeover, the cluster ends the run at once
  const run = await waitForEnd(nodes, heldRun);
  const { ended, status, tail } = run;
  if (!ended) return { status: "released", tail, error };
  if (!status) return { status: "cancelled", tail }; // the run is deleted, as by `deleteThread` with `cancel`
  // The agent's own terminal event may have arrived before the cancel took effect.
  const hasEndedByItself = status === "completed" || status === "waiting" || status === "failed";
  if (!hasEndedByItself && status !== "cancelled") return { status: "ended", tail, error };
  return outcomeIfTimedOut(run) ?? { status, tail };
}

/**
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @returns {Promise<Outcome>}
 */
async function leaveEndedRun(nodes, heldRun, error) {
  const run = await waitForEnd(nodes, heldRun);
  const { status, tail } = run;
  return outcomeIfTimedOut(run) ?? (status === "cancelled" ? { status, tail } : { status: "ended", tail, error });
}

/**
 * Leaves a run to the next host, unless that is unsafe.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @param {Promise<unknown>} codeEnded
 * @returns {Promise<Outcome>}
 */
async function giveUpRun(nodes, heldRun, error, codeEnded) {
  // A request for a child run was rejected, but an earlier attempt of it can still create the child. Only the end of
  // the run prevents that, so try to fail it. That also keeps another host from repeating the steps in progress.
  if (error instanceof CallInDoubt) {
    await heldRun.awaitFunctionsBefore("failed", codeEnded);
    const end = serializeEvent({ type: "RUN_ERROR", message: error.message, code: error.code });
    const isStored = await heldRun.appendLast([end]).then(
      () => true,
      () => false,
    );
    if (isStored) return { status: "failed", tail: await tailOf(nodes, heldRun), error };
  }
  const isDeliberate = hasCode(error, "released"); // this process has stopped the work, and nothing has failed
  const hasFailedInServe = heldRun.served && !isDeliberate;
  const givingUp = hasFailedInServe ? letLeaseExpire(heldRun, error) : heldRun.release();
  await givingUp.catch(() => {});
  const tail = await tailOf(nodes, heldRun);
  return isDeliberate ? { status: "released", tail } : { status: "released", tail, error };
}

/**
 * If `serve` released a run after an error, a host would claim it at once and get the same error, endlessly. An expired
 * lease counts as a takeover, and the cluster limits those.
 * @param {HeldRun} heldRun
 * @param {unknown} error
 */
async function letLeaseExpire(heldRun, error) {
  heldRun.over = true; // ends the renewals
  // No host can continue a run whose replay has diverged, so end it.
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
  // In another epoch, the run's tail can include the events of another host. Then use the tail that this host knows.
  return run?.epoch === heldRun.epoch ? run.tail : heldRun.tail;
}

/**
 * Waits for the terminal event that the cluster writes, and returns the run. If that fails, it returns only the known
 * tail.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @returns {Promise<{ ended?: boolean, status?: string, tail: number, error?: { code?: string, message: string } }>}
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

/**
 * The cluster stops the host of a run that has timed out as for a cancel. Only the run's error shows the difference.
 * @param {Awaited<ReturnType<typeof waitForEnd>>} run
 * @returns {Outcome | undefined}
 */
const outcomeIfTimedOut = ({ error, tail }) =>
  error?.code === "run_timeout"
    ? { status: "failed", tail, error: new RunlogError(error.code, error.message) }
    : undefined;

/**
 * Reads a run after the end of the work. It returns undefined if that fails. A deleted run has ended without a status.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 */
const tryReadRun = (nodes, heldRun) =>
  readRun(nodes, heldRun.runId, heldRun.lastRequest).catch((error) => {
    if (hasCode(error, "run_deleted")) return { ended: true, tail: heldRun.tail };
    return error instanceof RunlogError ? undefined : Promise.reject(error);
  });
