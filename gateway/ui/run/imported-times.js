// An imported run was written to the log all at once, so the log's times say nothing about it. Its real times are the
// timestamps of its events, if it has any.
import { get, runPath } from "../api/request.js";

/** @import { Call, OutlineResponse, Run } from "../types.d.ts" */
/** @import { Moment } from "./at-offset.js" */

/** The web UI reads the timestamps of a run with at most this many events. */
const maxEvents = 50_000;

/**
 * Returns what `runlog import` has recorded about a run, or undefined for another run. The field `digest` tells this
 * record from other metadata with the name "import".
 * @param {Run} run
 */
export const importOf = (run) => (run.metadata?.import?.digest ? run.metadata.import : undefined);

/**
 * How long a run has lasted in ms, or undefined if nobody knows it.
 * @param {Run} run
 * @param {number} now
 */
export function durationOf(run, now) {
  // The imports of earlier versions have their duration only in the metadata.
  const recorded = run.recorded ?? importOf(run);
  return recorded ? recorded.durationMs : (run.endedAt ?? now) - run.startedAt;
}

/**
 * Returns the time of each event, or undefined if the run has no such times. An event without a timestamp has the time
 * of the event before it.
 * @param {Run} run
 */
export async function recordedTimes(run) {
  if (!run.ended || !importOf(run)?.durationMs || run.tail > maxEvents) return undefined;
  /** @type {number[]} */
  const times = [];
  while (times.length < run.tail) {
    for (const { event } of (await get(`${runPath(run.runId)}/events?from=${times.length}&limit=10000`)).events) {
      // Times never go back. They are -1 until the first event with a timestamp.
      times.push(Math.max(milliseconds(event.timestamp), times.at(-1) ?? -1));
    }
  }
  const first = times.find((time) => time >= 0);
  // The events before the first timestamp get that time.
  return first === undefined ? undefined : times.map((time) => Math.max(time, first));
}

/**
 * Reads a timestamp as imports.ParseTimestamp does, because frameworks use several units.
 * @param {unknown} n
 * @returns {number} -1 if it is no time
 */
function milliseconds(n) {
  if (typeof n !== "number" || n < 0 || n >= 1e19) return -1;
  if (n >= 1e18) return n / 1e6; // nanoseconds
  if (n >= 1e15 && n < 1e16) return n / 1e3; // microseconds
  if (n >= 1e9 && n < 1e10) return n * 1e3; // seconds
  return n;
}

/**
 * Returns the data of the timeline with the events' own times instead of the log's.
 * @param {OutlineResponse} outline
 * @param {number[]} times from recordedTimes
 * @returns {OutlineResponse}
 */
export const recordedOutline = ({ epochs, messages }, times) => ({
  epochs: epochs.map((e) => ({ ...e, startedAt: times[e.startedOffset] })),
  activity: times.flatMap((time, offset) =>
    time === times[offset - 1] ? [] : [{ startedOffset: offset, startedAt: time, lastAt: time }],
  ),
  messages: messages.map((m) => ({ ...m, startedAt: times[m.startedOffset], lastAt: times[m.lastOffset] })),
});

/**
 * Returns the state of a run at an offset with the events' own times instead of the log's.
 * @param {Moment} moment
 * @param {number[]} times from recordedTimes
 * @returns {Moment}
 */
export function recordedMoment(moment, times) {
  const at = (/** @type {number | undefined} */ offset) => (offset === undefined ? undefined : times[offset]);
  /** @type {(c: Call) => Call} */
  const call = (c) => ({
    ...c,
    startedAt: times[c.startedOffset],
    endedAt: at(c.endedOffset),
    resultAt: at(c.resultOffset),
  });
  return {
    ...moment,
    run: { ...moment.run, updatedAt: times[Math.max(0, moment.offset - 1)] },
    tools: moment.tools.map(call),
  };
}
