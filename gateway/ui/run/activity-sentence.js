// Says in a sentence what an open run is doing now, or was doing at an earlier moment.
//
// Two sources say what a run waits for, such as "time" or "message". `run.wait` comes from the cluster, and is polled.
// `waitsFor` comes from the run's last event, if the host has announced a wait in it before releasing the run.
import { counting, roughly } from "../text/format.js";
import { awaited, plannedWaits, whyItWaits } from "../wait-status.js";
import { took } from "./tool-call.js";

/** @import { Call, Run } from "../types.d.ts" */

/** A run that writes nothing for this long, in ms, is called silent. */
const silentAfterMs = 3000;

/** After a silence of this many ms, the line becomes a warning. */
const warnAfterMs = 10_000;

/**
 * Says what an open run is doing now.
 * @param {Run} run
 * @param {Call[]} running
 * @param {number} now
 * @param {string} [waitsFor]
 * @returns {import("./status-line.js").StatusLine}
 */
export function liveActivity(run, running, now, waitsFor) {
  const silence = now - run.updatedAt;
  const isExpired = run.lease?.state === "lapsed";
  const lease = leaseRemark(run, waitsFor);
  if (run.wait) {
    // Waiting for a host is worth a warning after a while, unless the run comes out of an announced wait.
    const lacksHost = run.wait.for === "host" && silence > silentAfterMs && !waitsFor;
    return { text: whyItWaits(run) + lease, tone: lacksHost ? "warn" : "" };
  }
  if (waitsFor && !isExpired) {
    const hasHost = run.lease?.state === "held";
    const text = hasHost ? `Continues after its wait for ${awaited(waitsFor)}.` : `Waits for ${awaited(waitsFor)}.`;
    return { text, tone: "" };
  }
  let tone = /** @type {"" | "good" | "warn"} */ (run.lease?.state === "held" ? "good" : "");
  if (isExpired || silence > warnAfterMs) tone = "warn";
  return { text: workText(run, running, now) + lease, tone };
}

/**
 * Says what the host of a run does, or for how long it has been silent.
 * @param {Run} run
 * @param {Call[]} running
 * @param {number} now
 */
function workText(run, running, now) {
  const calls = running.map((call) => `${call.name} has been running${runningTime(call, run, now)}`);
  if (calls.length > 0) return `${list(calls)}.`;
  if (run.tail === 0) return "No event yet.";
  const silence = now - run.updatedAt;
  const silenceText = silence < 60_000 ? counting(silence) : roughly(silence);
  if (silence > silentAfterMs) return `No event for ${silenceText}.`;
  // Only a lease shows that a host is there.
  return run.lease?.state === "held" ? "Is writing." : `Its last event was ${silenceText} ago.`;
}

/**
 * Returns a sentence about a lease that has expired, or was released without a planned wait. Otherwise it returns "".
 * @param {Run} run
 * @param {string} [waitsFor]
 */
function leaseRemark({ lease, wait }, waitsFor) {
  if (lease?.state === "lapsed") return ` The lease of ${lease.holder} has expired: another host can take over.`;
  // Either source is enough, because the event and the poll can arrive in any order.
  const planned = waitsFor || plannedWaits.includes(wait?.for ?? "");
  return lease?.state === "released" && !planned ? ` ${lease.holder} has released it.` : "";
}

/**
 * Says what an open run was doing at an earlier moment.
 * @param {Run} run
 * @param {Call[]} running
 * @param {number} now
 * @param {string} [waitsFor]
 */
export function pastActivity(run, running, now, waitsFor) {
  if (waitsFor) return `It was waiting for ${awaited(waitsFor)}.`;
  const calls = running.map((call) => `${call.name} had been running${runningTime(call, run, now)}`);
  if (calls.length > 0) return `${list(calls)}.`;
  return run.open?.messages.length ? "A message was being written." : "It was running.";
}

/**
 * Returns a text such as " for 3 s", or "" if the duration of the call is unknown.
 * @param {Call} call
 * @param {Run} run
 * @param {number} now
 */
function runningTime(call, run, now) {
  const ms = took(call, run, now);
  return ms === undefined ? "" : ` for ${counting(ms)}`;
}

/**
 * Names at most three things.
 * @param {string[]} parts
 */
const list = (parts) =>
  parts.length > 3 ? `${parts.slice(0, 3).join(", ")} and ${parts.length - 3} more` : parts.join(", ");
