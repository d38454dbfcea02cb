// Follows the cluster's change feed, which reports when a run is created, acquired, ended and so on. The lists use it
// to reload themselves.
import { get } from "./request.js";
import { follow, visible } from "./stream.js";

/** @import { Change, Frame } from "../types.d.ts" */

const minPauseMs = 200;
const maxPauseMs = 10_000;

/**
 * Calls onChange for each change from now on. It returns as soon as it knows the current end of the feed. Load a list
 * only after that, so that no change falls between the list and the feed.
 * @param {Frame} frame
 * @param {(change: Change) => void} onChange
 */
export async function followChanges(frame, onChange) {
  let next = (await get("/v1/changes?from=tail&limit=1")).tail;
  follow(
    () => `/v1/changes?from=${next}`,
    (events) => {
      for (const { id, data } of events) {
        next = Number(id) + 1;
        onChange(data);
      }
    },
    frame.live, // shows whether the stream is connected
  ).catch(frame.fail);
}

/**
 * Returns a function that schedules a call of load. Calls during the pause share one load. The pause is ten times as
 * long as the last load took, within limits, so a slow cluster gets fewer requests. A hidden tab loads when it is
 * visible again.
 * @param {() => Promise<void>} load
 * @param {(error: unknown) => void} fail
 */
export function throttled(load, fail) {
  let pause = minPauseMs;
  let waiting = false;
  return () => {
    if (waiting) return;
    waiting = true;
    setTimeout(async () => {
      await visible();
      const start = performance.now();
      waiting = false;
      await load().catch(fail);
      const loadMs = performance.now() - start;
      pause = Math.min(maxPauseMs, Math.max(minPauseMs, 10 * loadMs));
    }, pause);
  };
}
