// The sentence at the top of the run view that says what the run is doing, or how it has ended.
import { counting, duration, roughly } from "../text/format.js";
import { awaited, whyItWaits } from "../waiting-runs.js";
import { isRunning, took } from "./tool-call.js";
import { whyItStopped } from "./stop-reason.js";
import { lasted } from "./imported-times.js";

/** @import { Call } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */

/** A run that writes nothing for this long, in ms, is called silent. */
const quiet = 3000;
const long = 10_000;

/**
 * @param {Moment} moment
 * @param {boolean} live the moment is the present one
 * @param {string} [waitsFor] what the host has let the run wait for, if nothing was written since
 * @param {boolean} [explained] the web UI shows the cause of the run's failure
 * @returns {{text: string, tone: "" | "good" | "warn" | "bad"}}
 */
export function sentence({ run, tools }, live, waitsFor, explained) {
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
    const end =
      run.status === "cancelled"
        ? "Was cancelled"
        : run.status === "completed"
          ? "Finished"
          : run.status === "failed"
            ? "Failed"
            : "Ended";
    const ms = lasted(run, run.updatedAt);
    return { text: ms === undefined ? `${end}.` : `${end} after ${duration(ms)}.`, tone: "" };
  }
  const running = tools.filter((t) => isRunning(t, run));
  const since = (/** @type {Call} */ call) => {
    const ms = took(call, run, now);
    return ms === undefined ? "" : ` for ${counting(ms)}`;
  };
  if (!live) {
    if (waitsFor) return { text: `It was waiting for ${awaited(waitsFor)}.`, tone: "" };
    const names = running.map((t) => `${t.name} had been running${since(t)}`);
    return {
      text:
        names.length > 0
          ? `${list(names)}.`
          : run.open?.messages.length
            ? "A message was being written."
            : "It was running.",
      tone: "",
    };
  }
  const silence = now - run.updatedAt;
  const lapsed = run.lease?.state === "lapsed";
  // The event and the state can arrive in any order.
  const planned = waitsFor || /^(time|message|calls)$/.test(run.wait?.for ?? "");
  const lease = lapsed
    ? ` The lease of ${run.lease?.holder} has expired: another host can take over.`
    : run.lease?.state === "released" && !planned
      ? ` ${run.lease.holder} has released it.`
      : "";
  if (run.wait)
    return {
      text: whyItWaits(run) + lease,
      tone: run.wait.for === "host" && silence > quiet && !waitsFor ? "warn" : "",
    };
  if (waitsFor && !lapsed)
    return {
      text:
        run.lease?.state === "held"
          ? `Continues after its wait for ${awaited(waitsFor)}.`
          : `Waits for ${awaited(waitsFor)}.`,
      tone: "",
    };
  const tone = lapsed || silence > long ? "warn" : "good";
  if (running.length > 0)
    return { text: `${list(running.map((t) => `${t.name} has been running${since(t)}`))}.${lease}`, tone };
  if (run.tail === 0) return { text: `No event yet.${lease}`, tone };
  return {
    text:
      (silence > quiet ? `No event for ${silence < 60_000 ? counting(silence) : roughly(silence)}.` : "Is writing.") +
      lease,
    tone,
  };
}

/**
 * Names at most three things.
 * @param {string[]} parts
 */
const list = (parts) =>
  parts.length > 3 ? `${parts.slice(0, 3).join(", ")} and ${parts.length - 3} more` : parts.join(", ");
