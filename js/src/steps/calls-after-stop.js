// Code can continue to call steps after its run or step has stopped, for example in `catch` and `finally` blocks. Such
// calls are rejected, so that the code unwinds. But a loop that catches all errors would then spin for ever. So after
// some rounds of rejections, the calls never return.
import { turn } from "../platform/timers.js";

/** The most rounds that are rejected. That is enough for nested `finally` blocks. */
const maxRounds = 20;
/**
 * The most rounds for *jobs*: functions that a queue runs for several runs, such as a rate limiter. A run can have many
 * jobs, and one that never returns blocks the queue for the other runs.
 */
const maxRoundsOfJobs = 1000;

/** Each scope has one instance. */
export class CallsAfterStop {
  #rounds = 0;
  /**
   * Resolves at the end of the current round. All calls in one turn of the event loop are one round.
   * @type {Promise<unknown> | undefined}
   */
  #round;

  /**
   * Returns the promise for a late call. It rejects with `why`, or never settles.
   * @param {unknown} why
   * @param {boolean} [isJob] whether the caller is a job of a queue that runs share
   * @returns {Promise<never>}
   */
  refuse(why, isJob) {
    if (!this.#round) {
      this.#rounds++;
      if (this.#rounds > (isJob ? maxRoundsOfJobs : maxRounds)) return new Promise(() => {});
      this.#round = turn().then(() => {
        this.#round = undefined;
      });
    }
    return this.#round.then(() => Promise.reject(why));
  }
}
