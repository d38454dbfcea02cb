// Code can go on calling steps after its run or step has stopped, for example in `catch` and `finally` blocks.
import { turn } from "../platform/timers.js";

/** The most consecutive calls that are rejected. That is enough for nested `finally` blocks. */
const maxRounds = 20;
/** The same for the jobs of a queue. A run can have many, and one that never returns would block its queue. */
const maxJobs = 1000;

/**
 * Handles the calls that a scope makes after its work has stopped. It rejects them, so that `finally` blocks run.
 * But a loop that catches all errors would never end, so the later calls never return.
 */
export class LateCalls {
  #rounds = 0;
  /**
   * The calls of parallel branches share a round.
   * @type {Promise<unknown> | undefined}
   */
  #round;

  /**
   * @param {unknown} why
   * @param {boolean} [isJob]
   * @returns {Promise<never>}
   */
  refuse(why, isJob) {
    if (!this.#round) {
      this.#rounds++;
      if (this.#rounds > (isJob ? maxJobs : maxRounds)) return new Promise(() => {});
      this.#round = turn().then(() => {
        this.#round = undefined;
      });
    }
    return this.#round.then(() => Promise.reject(why));
  }
}
