// The sentence at the top of the run view that says what the run is doing, or how it has ended.
import { duration } from "../text/format.js";
import { isRunning } from "./tool-call.js";
import { whyItStopped } from "./stop-reason.js";
import { durationOf } from "./imported-times.js";
import { liveActivity, pastActivity } from "./activity-sentence.js";

/** @import { Run } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */

/** @typedef {{text: string, tone: "" | "good" | "warn" | "bad"}} StatusLine */

/**
 * @param {Moment} moment the run as it was at the shown offset
 * @param {boolean} live the moment is the present one
 * @param {string} [waitsFor] present if the moment's last event says that the run begins to wait: what it waits for,
 *   such as "time"
 * @param {boolean} [explained] the view already shows the agent's exception above this sentence
 * @returns {StatusLine}
 */
export function statusSentence({ run, tools }, live, waitsFor, explained) {
  const now = live ? Date.now() : run.updatedAt;
  const stopped = live ? whyItStopped(run) : undefined;
  if (stopped) return { text: stopped, tone: run.ended ? "" : "warn" };
  if (run.status === "waiting") return interruptLine(run);
  const neverRan = whyItNeverRan(run);
  if (neverRan) return { text: neverRan, tone: "" };
  const error = errorText(run, explained);
  if (error !== undefined) return { text: error, tone: "bad" };
  if (run.ended) return { text: endText(run), tone: "" };
  const running = tools.filter((t) => isRunning(t, run));
  if (!live) return { text: pastActivity(run, running, now, waitsFor), tone: "" };
  return liveActivity(run, running, now, waitsFor);
}

/**
 * @param {Run} run that has ended with an interrupt
 * @returns {StatusLine}
 */
function interruptLine(run) {
  if (run.pendingInterrupts === 0) return { text: "Ended with an interrupt, which is no longer open.", tone: "" };
  return { text: "Waits for a decision.", tone: "warn" };
}

/** @param {Run} run */
function whyItNeverRan({ ended, takenBy, skipped }) {
  if (!ended) return undefined;
  if (takenBy) return "An older run of its thread has taken its messages. They are in the transcript of that run.";
  return skipped ? "Was cancelled before its turn. Its messages are in no history." : undefined;
}

/**
 * The error of a run, unless the web UI already shows the agent's exception.
 * @param {Run} run
 * @param {boolean} [explained]
 */
function errorText({ error }, explained) {
  if (!error || (explained && error.code === "agent_failed")) return undefined;
  return error.message + (error.code ? ` (${error.code})` : "");
}

/** @param {Run} run that has ended */
function endText(run) {
  const verb = endVerb(run.status);
  const ms = durationOf(run, run.updatedAt);
  return ms === undefined ? `${verb}.` : `${verb} after ${duration(ms)}.`;
}

/** @param {Run["status"]} status of an ended run */
function endVerb(status) {
  if (status === "cancelled") return "Was cancelled";
  if (status === "completed") return "Finished";
  if (status === "failed") return "Failed";
  return "Ended";
}
