// After a takeover, a new host hands over stored results only when the agent has called the steps that came before
// them. If the code has changed, such a call may never come. This file limits the wait: it fails the run with
// `steps_diverged` if the agent needs much longer to reach a call than it did on an earlier host.
import { RunlogError } from "../errors.js";
import { longestTimerMs } from "../platform/timers.js";

/** How much longer than an earlier host this one may need until it calls a step. */
const graceMs = 10_000;
/** The grace period in a test, which should fail quickly. */
const testGraceMs = 2000;

/** The time limit until one scope (the agent, or the function of a step) calls its next recorded step. */
export class MissingCallTimer {
  #halt;
  #test;
  #advice;
  /** @type {import("../types.js").Timer | undefined} */
  #timer;

  /**
   * @param {AbortController} halt is aborted with the error when the time is over
   * @param {import("../lease/held-run.js").Test | undefined} test is set in a replay that only checks the agent's code.
   *   Its `earlierMs` is an upper bound for the time that an earlier host has needed
   * @param {() => string} advice returns the last sentences of the error
   */
  constructor(halt, test, advice) {
    this.#halt = halt;
    this.#test = test;
    this.#advice = advice;
  }

  /**
   * Starts the timer, unless it is running.
   * @param {import("./recorded-order.js").Recorded} step
   */
  start({ name, ms }) {
    if (this.#timer) return;
    const giveUp = () => {
      const message = `An earlier host has called the step ${name}, and this host does not. ${this.#advice()}`;
      this.#halt.abort(new RunlogError("steps_diverged", message));
    };
    this.#timer = setTimeout(giveUp, this.#limitMs(ms));
  }

  stop() {
    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** @param {number} earlierMs how long the earlier host has needed until it called the step */
  #limitMs(earlierMs) {
    if (this.#test) return Math.min(earlierMs, this.#test.earlierMs) + testGraceMs;
    return Math.min(earlierMs + graceMs, longestTimerMs);
  }
}
