// A host's work on a run can stop before the agent has ended. This file then leaves the run, and finds out what became
// of it. The reason of the stop decides what the host still does:
// - The run was cancelled: the host releases it, and the cluster ends it.
// - Another host has the run, so this one is fenced: it does nothing.
// - The cluster has ended or deleted the run: the host only reads how.
// - Any other reason: the host gives the run up, so that another host can continue it. It either releases the lease at
//   once, or abandons it, which means that it lets the lease expire. The outcome has the status "released" for both.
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
  if (hasCode(error, "cancelled")) return leaveCancelledRun(nodes, heldRun, codeEnded);
  if (hasCode(error, "fenced", "epoch_required"))
    return Promise.resolve({ status: "fenced", tail: heldRun.tail, error });
  if (hasCode(error, "run_ended", "run_deleted")) return leaveEndedRun(nodes, heldRun, error);
  return giveUpRun(nodes, heldRun, error, codeEnded);
}

/**
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun if it comes from an older copy of this package, it can lack `awaitFunctions`
 * @param {Promise<unknown>} codeEnded
 * @returns {Promise<Outcome>}
 */
async function leaveCancelledRun(nodes, heldRun, codeEnded) {
  // The run's end can start other work, such as a deferred child. In that case, this first waits until the functions
  // of the run's steps have returned.
  await heldRun.awaitFunctions?.(codeEnded);
  await heldRun.release(0).catch(() => {}); // with 0 ms for a takeover, the cluster ends the run at once
  const run = await waitForEnd(nodes, heldRun);
  const { status, tail } = run;
  // The agent's own terminal event may have arrived before the cancel took effect.
  const hasEndedByItself = status === "completed" || status === "waiting" || status === "failed";
  return timeoutIn(run) ?? { status: hasEndedByItself ? status : "cancelled", tail };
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
  return timeoutIn(run) ?? (status === "cancelled" ? { status, tail } : { status: "ended", tail, error });
}

/**
 * Leaves a run to the next host.
 *
 * The exception is a `CallInDoubt`: a request of `run.call` was rejected, but an earlier attempt of it can still create
 * the child. Only the end of the run prevents that, so this tries to fail the run. That also keeps another host from
 * repeating the steps that are in progress.
 * @param {Nodes} nodes
 * @param {HeldRun} heldRun
 * @param {unknown} error
 * @param {Promise<unknown>} codeEnded
 * @returns {Promise<Outcome>}
 */
async function giveUpRun(nodes, heldRun, error, codeEnded) {
  if (error instanceof CallInDoubt) {
    await heldRun.awaitFunctionsBefore?.("failed", codeEnded);
    const end = serializeEvent({ type: "RUN_ERROR", message: error.message, code: error.code });
    const isStored = await heldRun.appendLast([end]).then(
      () => true,
      () => false,
    );
    if (isStored) return { status: "failed", tail: await tailOf(nodes, heldRun), error };
  }
  // The error code "released" means that this process has stopped the work on purpose, so it is not reported.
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
 * Gives up a run of `serve` (`heldRun.served`) after an error. If it were released, a host would claim it at once and
 * get the same error, endlessly. So this lets the lease expire, which the cluster counts as a takeover. No host can
 * continue a run whose replay has diverged, so such a run ends.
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
  // In another epoch, the run's tail can include the events of another host. Then use the tail that this host knows.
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
