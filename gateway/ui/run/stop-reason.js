// What can end a run, and what has stopped it: its timeout, its caller, or an expired interrupt.
//
// A "child" is a run that another run, its "caller", has created. A "deferred" child waits for the end of its caller,
// for example to clean up. It runs only if the caller ends with one of the statuses in `deferOn`.
import { html, nothing } from "../libraries/lit-html/lit-html.js";
import { counting, dateAndTime, roundDuration } from "../text/format.js";
import { either } from "../wait-status.js";

/** @import { Run } from "../types.d.ts" */

/** Why the interrupts of a child are closed, by `stoppedBy`. */
const closedBy = new Map([
  ["timeout", "Its time was over before its interrupt got a decision."],
  ["expiry", "Its interrupt has expired, so its call has failed."],
  ["caller", "Its interrupt was cancelled, because a run above it was cancelled."],
]);

/**
 * Says in a sentence why the cluster has stopped a run. It is undefined if the status or the error says all.
 * @param {Run} run
 */
export function whyItStopped({ status, ended, stoppedBy, skipped, deferOn, callerStatus }) {
  if (status === "waiting") return closedBy.get(stoppedBy ?? "");
  if (!ended) return stoppedBy === "timeout" ? "Has timed out. Its host is asked to stop." : undefined;
  if (skipped && deferOn && callerStatus) return whyDeferredRunWasSkipped(deferOn, callerStatus);
  return status === "cancelled" && stoppedBy === "caller" ? "Was cancelled with a run above it." : undefined;
}

/**
 * Says why a deferred child has ended without running. If its caller has ended with a status for which the child should
 * run, something else has stopped the child.
 * @param {string[]} deferOn the endings of the caller for which the run was deferred
 * @param {string} callerStatus
 */
function whyDeferredRunWasSkipped(deferOn, callerStatus) {
  return deferOn.includes(callerStatus)
    ? "Was withdrawn before a host got it."
    : `Was not needed, because its caller has ended as ${callerStatus}.`;
}

/**
 * The timeout of a run, and what it was deferred for.
 * @param {Run} run as it is now
 */
export const endingFacts = (run) => html`${timeout(run)}${deferral(run)}`;

/** @param {Run} run */
function deferral({ deferOn, callerStatus }) {
  if (!deferOn) return nothing;
  const callerEnd = callerStatus ? html`. The caller has ended as <b>${callerStatus}</b>` : nothing;
  return html`<p data-deferred>Deferred until its caller ends as ${either(deferOn)}${callerEnd}</p>`;
}

/**
 * Says how much of the timeout is left, or when it begins to count.
 * @param {Run} run
 */
function timeLeft({ timeoutAt, ended, cancelRequested, deferOn }) {
  if (ended || cancelRequested) return "";
  if (timeoutAt) return `, ${counting(Math.max(0, timeoutAt - Date.now()))} left`;
  return deferOn ? ", from the end of its caller" : ", from its first host";
}

/** @param {Run} run */
function timeout(run) {
  const { timeoutMs, timeoutAt } = run;
  if (!timeoutMs) return nothing;
  const left = timeLeft(run);
  const deadline = timeoutAt ? `Until ${dateAndTime(timeoutAt)}` : nothing;
  return html`<p data-timeout title=${deadline}>Timeout <b>${roundDuration(timeoutMs)}</b>${left}</p>`;
}
