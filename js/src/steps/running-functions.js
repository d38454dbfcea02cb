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
   * The steps of the tools that run, or ran when the host stopped, by the ids of their calls.
   * @type {Map<string, StepCall>}
   */
  toolSteps = new Map();
  /**
   * The attempts that run, or ran when the host stopped. Each stays until its outcome is stored.
   * @type {Set<Attempt>}
   */
  attemptsWithoutOutcome = new Set();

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
    this.attemptsWithoutOutcome.add(attempt);
    if (stepCall.call) this.toolSteps.set(stepCall.call.id, stepCall);
  }

  /** @param {StepCall} stepCall */
  endAttempt(stepCall) {
    this.attemptsInProgress--;
    // A stopped host stores no record of the attempt, so release-events.js needs the tool for the host's last append.
    if (this.#hostStopped.aborted) return;
    if (stepCall.call) this.toolSteps.delete(stepCall.call.id);
  }

  /** @param {Attempt} attempt whose outcome is stored, unless the host has stopped */
  forget(attempt) {
    if (!this.#hostStopped.aborted) this.attemptsWithoutOutcome.delete(attempt);
  }
}
