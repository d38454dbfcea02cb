import { turn } from "../platform/timers.js";

/** So many calls that follow one another are rejected. That is enough for nested `finally` blocks. */
const maxRounds = 20;
/** The same for the jobs of a queue. A run can have many, and one that never returns would keep its place. */
const maxJobs = 1000;

/**
 * Answers the calls that a scope makes after its work has stopped. It rejects them, so that `finally` blocks run.
 * But a loop that catches all errors would never end, so the later calls never return.
 */
export class Refusals {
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
    if (!this.#round && ++this.#rounds > (isJob ? maxJobs : maxRounds)) return new Promise(() => {});
    this.#round ??= turn().then(() => (this.#round = undefined));
    return this.#round.then(() => Promise.reject(why));
  }
}
