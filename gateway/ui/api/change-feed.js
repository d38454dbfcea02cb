// Wakes a follower as soon as a stream of the node reports a change. The follower also loads by itself, so a failure
// of the stream is no error of the page.
import { follow } from "./stream.js";

/** @import { Change } from "../types.d.ts" */
/** @import { Follower } from "./follower.js" */

/**
 * Follows the cluster's change feed, which reports when a run is created, acquired, ended and so on.
 * @param {Follower} follower
 * @param {(change: Change | undefined) => void} [onChange] gets undefined after each gap, in which anything can have
 *   changed
 */
export function wakeOnChanges(follower, onChange) {
  const report = (/** @type {Change | undefined} */ change) => {
    onChange?.(change);
    follower.wake();
  };
  follow(
    () => "/v1/changes?from=tail",
    (events) => {
      for (const { data } of events) report(data);
      return follower.isStopped;
    },
    () => report(undefined),
  ).catch(console.info);
}

/**
 * Follows the events of a thread.
 * @param {Follower} follower
 * @param {string} path of the thread
 * @param {() => string} cursor returns that of the loaded thread
 */
export function wakeOnEvents(follower, path, cursor) {
  follow(
    () => `${path}/events?after=${encodeURIComponent(cursor())}`,
    () => {
      follower.wake();
      return follower.isStopped;
    },
  ).catch(console.info);
}
