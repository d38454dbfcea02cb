// The sentence at the top of the run view that says what the run is doing, or how it has ended.
import { counting, duration, roughly } from "../text/format.js";
import { awaited, whyItWaits } from "../wait-status.js";
import { isRunning, took } from "./tool-call.js";
import { whyItStopped } from "./stop-reason.js";
import { lasted } from "./imported-times.js";

/** @import { Call, Run } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */

/** A run that writes nothing for this long, in ms, is called silent. */
const silentAfterMs = 3000;
/** After a silence of this many ms, the line becomes a warning. */
const warnAfterMs = 10_000;

/** @typedef {{text: string, tone: "" | "good" | "warn" | "bad"}} StatusLine */

/**
 * @param {Moment} moment
 * @param {boolean} live the moment is the present one
 * @param {string} [waitsFor] what the host has let the run wait for, if nothing was written since
 * @param {boolean} [explained] the web UI shows the cause of the run's failure
 * @returns {StatusLine}
 */
export function statusSentence({ run, tools }, live, waitsFor, explained) {
  const now = live ? Date.now() : run.updatedAt;
  const stopped = live ? whyItStopped(run) : undefined;
  if (stopped) return { text: stopped, tone: run.ended ? "" : "warn" };
  if (run.status === "waiting")
    return run.pendingInterrupts === 0
      ? { text: "Ended with an interrupt, which is no longer open.", tone: "" }
      : { text: "Waits for a decision.", tone: "warn" };
  if (run.takenBy && run.ended)
    return {
      text: "An older run of its thread has taken its messages. They are in the transcript of that run.",
      tone: "",
    };
  if (run.skipped && run.ended)
    return { text: "Was cancelled before its turn. Its messages are in no history.", tone: "" };
  if (run.error && !(explained && run.error.code === "agent_failed"))
    return { text: run.error.message + (run.error.code ? ` (${run.error.code})` : ""), tone: "bad" };
  if (run.ended) {
    const end = endVerb(run.status);
    const ms = lasted(run, run.updatedAt);
    return { text: ms === undefined ? `${end}.` : `${end} after ${duration(ms)}.`, tone: "" };
  }
  const running = tools.filter((t) => isRunning(t, run));
  if (!live) return { text: pastActivity(run, running, now, waitsFor), tone: "" };
  return liveActivity(run, running, now, waitsFor);
}

/** @param {Run["status"]} status of an ended run */
function endVerb(status) {
  if (status === "cancelled") return "Was cancelled";
  if (status === "completed") return "Finished";
  if (status === "failed") return "Failed";
  return "Ended";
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
 * Says what an open run was doing at an earlier moment.
 * @param {Run} run
 * @param {Call[]} running
 * @param {number} now
 * @param {string} [waitsFor]
 */
function pastActivity(run, running, now, waitsFor) {
  if (waitsFor) return `It was waiting for ${awaited(waitsFor)}.`;
  const calls = running.map((call) => `${call.name} had been running${runningTime(call, run, now)}`);
  if (calls.length > 0) return `${list(calls)}.`;
  return run.open?.messages.length ? "A message was being written." : "It was running.";
}

/**
 * Returns a sentence about a lease that has expired, or was released without a planned wait. Otherwise it returns "".
 * @param {Run} run
 * @param {string} [waitsFor]
 */
function leaseRemark({ lease, wait }, waitsFor) {
  if (lease?.state === "lapsed") return ` The lease of ${lease.holder} has expired: another host can take over.`;
  // The event and the state can arrive in any order.
  const planned = waitsFor || /^(time|message|calls)$/.test(wait?.for ?? "");
  return lease?.state === "released" && !planned ? ` ${lease.holder} has released it.` : "";
}

/**
 * Says what an open run is doing now.
 * @param {Run} run
 * @param {Call[]} running
 * @param {number} now
 * @param {string} [waitsFor]
 * @returns {StatusLine}
 */
function liveActivity(run, running, now, waitsFor) {
  const silence = now - run.updatedAt;
  const isExpired = run.lease?.state === "lapsed";
  const lease = leaseRemark(run, waitsFor);
  if (run.wait) {
    const lacksHost = run.wait.for === "host" && silence > silentAfterMs && !waitsFor;
    return { text: whyItWaits(run) + lease, tone: lacksHost ? "warn" : "" };
  }
  if (waitsFor && !isExpired) {
    const hasHost = run.lease?.state === "held";
    const text = hasHost ? `Continues after its wait for ${awaited(waitsFor)}.` : `Waits for ${awaited(waitsFor)}.`;
    return { text, tone: "" };
  }
  const tone = isExpired || silence > warnAfterMs ? "warn" : "good";
  const calls = running.map((call) => `${call.name} has been running${runningTime(call, run, now)}`);
  if (calls.length > 0) return { text: `${list(calls)}.${lease}`, tone };
  if (run.tail === 0) return { text: `No event yet.${lease}`, tone };
  const silenceText = silence < 60_000 ? counting(silence) : roughly(silence);
  const activity = silence > silentAfterMs ? `No event for ${silenceText}.` : "Is writing.";
  return { text: activity + lease, tone };
}

/**
 * Names at most three things.
 * @param {string[]} parts
 */
const list = (parts) =>
  parts.length > 3 ? `${parts.slice(0, 3).join(", ")} and ${parts.length - 3} more` : parts.join(", ");
