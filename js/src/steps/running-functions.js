// Tracks which functions of a run's steps are in progress.
//
// A function cannot be killed. After a timeout, or when the host stops, its attempt ends at once, but the function may
// continue. So attempts and functions are counted separately.
import { WorkCounter } from "./work-counter.js";
/** @import { Attempt, StepCall } from "../types.js" */

export class RunningFunctions {
  #hostStopped;
  attemptsInProgress = 0;
  /** The functions that have not returned, also after their attempt has ended. */
  unreturned = new WorkCounter();
  /**
   * The tool calls whose tools run, or ran when the host stopped.
   * @type {Set<string>}
   */
  toolCallIds = new Set();
  /**
   * The attempts that run, or ran when the host stopped. No record has their token usage.
   * @type {Set<Attempt>}
   */
  unrecordedAttempts = new Set();

  /** @param {AbortSignal} hostStopped */
  constructor(hostStopped) {
    this.#hostStopped = hostStopped;
  }

  /**
   * @param {StepCall} stepCall
   * @param {Attempt} attempt
   */
  beginAttempt(stepCall, attempt) {
    this.attemptsInProgress++;
    this.unrecordedAttempts.add(attempt);
    if (stepCall.call) this.toolCallIds.add(stepCall.call.id);
  }

  /**
   * @param {StepCall} stepCall
   * @param {Attempt} attempt
   */
  endAttempt(stepCall, attempt) {
    this.attemptsInProgress--;
    // A stopped host stores no record of the attempt, so release-events.js needs both sets for the host's last append.
    if (this.#hostStopped.aborted) return;
    if (stepCall.call) this.toolCallIds.delete(stepCall.call.id);
    this.unrecordedAttempts.delete(attempt);
  }
}
