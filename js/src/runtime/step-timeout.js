// An attempt of a step times out after its `timeoutMs`. A tool also times out when the agent loop of its framework
// ends, which the signal `endsWith` of the step reports. This file turns both into one abort signal and one error.
import { timeoutCode } from "../events.js";
import { longestTimerMs } from "../platform/timers.js";
import { childController } from "../platform/abort-signals.js";
import { StepFailed } from "../steps/errors.js";

/** Limits one attempt of a step. */
export class StepTimeout {
  #stepCall;
  #controller;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  /**
   * When the attempt times out, as `performance.now` gives it.
   * @type {number | undefined}
   */
  #deadline;
  /**
   * Set when the attempt has timed out.
   * @type {StepFailed | undefined}
   */
  failure;

  /** @param {import("../steps/step-call.js").StepCall} stepCall */
  constructor(stepCall) {
    this.#stepCall = stepCall;
    this.#controller = childController(stepCall.scope.signal);
    /** Aborts when the attempt times out, or the work around it stops. */
    this.signal = this.#controller.signal;
  }

  /**
   * Starts the timer. After a `stop`, it continues with the same deadline. That happens before a retry, to limit the
   * wait for the inner steps that the failed attempt has left running.
   */
  start() {
    const { timeoutMs, endsWith } = this.#stepCall;
    if (endsWith?.aborted) return this.#loopEnded();
    endsWith?.addEventListener("abort", this.#loopEnded);
    if (timeoutMs === undefined) return;
    this.#deadline ??= performance.now() + timeoutMs;
    this.#waitUntil(this.#deadline);
  }

  stop() {
    clearTimeout(this.#timer);
    this.#stepCall.endsWith?.removeEventListener("abort", this.#loopEnded);
  }

  /** @param {number} end */
  #waitUntil(end) {
    const leftMs = end - performance.now();
    if (leftMs <= 0) return this.#expire(`after ${this.#stepCall.timeoutMs} ms`);
    // One timer cannot be longer than `longestTimerMs`, so check the deadline again when it fires.
    this.#timer = setTimeout(() => this.#waitUntil(end), Math.min(Math.ceil(leftMs), longestTimerMs));
  }

  #loopEnded = () => this.#expire("because the loop of its framework has ended");

  /** @param {string} when */
  #expire(when) {
    const { name, scope } = this.#stepCall;
    // If the work around the step has stopped first, the attempt has not timed out.
    if (scope.signal.aborted || this.failure) return;
    const message = `the step ${name} has timed out ${when}`;
    const cause = Object.assign(new Error(message), { name: "TimeoutError", code: timeoutCode });
    this.failure = new StepFailed(message, { cause, code: timeoutCode });
    this.#controller.abort(cause);
  }
}
