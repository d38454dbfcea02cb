// A host that drains (shuts down gracefully) lets its running steps finish, and leaves new steps to the next host. But
// a running step may need a new step to finish, such as one that is nested inside it. This file tells the two apart.
import { onAbort } from "../platform/abort-signals.js";
/** @import { HeldRun, StepCall } from "../types.js" */

/**
 * Decides whether a step may begin. During a drain, a step may begin only if a running step waits for it. If the agent
 * calls any other step, the host releases the run as soon as no step runs.
 */
export class DrainGate {
  #heldRun;
  #openSteps;
  #draining;
  /**
   * The steps that were admitted, and have not ended.
   * @type {Set<StepCall>}
   */
  #running = new Set();
  /**
   * Rejects when the host releases the run. It exists once a step was kept from beginning.
   * @type {Promise<never> | undefined}
   */
  #released;

  /**
   * @param {HeldRun} heldRun
   * @param {import("./open-steps.js").OpenSteps} openSteps
   * @param {AbortSignal} draining
   */
  constructor(heldRun, openSteps, draining) {
    this.#heldRun = heldRun;
    this.#openSteps = openSteps;
    this.#draining = draining;
  }

  /**
   * Does the work of a step. If the step may not begin, it rejects when the run is released.
   * @template T
   * @param {StepCall} stepCall
   * @param {() => Promise<T>} work
   */
  async admit(stepCall, work) {
    // An unordered step must begin, because only its start record keeps the next host from a wrong replay.
    const mustBegin = stepCall.racesWith !== undefined;
    if (this.#draining.aborted && !mustBegin && !this.#isAwaited(stepCall)) {
      const { signal } = this.#heldRun;
      signal.throwIfAborted();
      this.#openSteps.blockByDrain(stepCall);
      this.#released ??= new Promise((_, reject) => onAbort(signal, reject));
      return this.#released;
    }
    this.#running.add(stepCall);
    try {
      return await work();
    } finally {
      this.#running.delete(stepCall);
    }
  }

  /**
   * Reports whether a running step may be waiting for a new one. That is so if the new step is nested inside it, or if
   * the runtime cannot tell. It is also so if the running step is a stream that only advances while the
   * agent reads it, because the reading code may await the new step.
   * @param {StepCall} stepCall
   */
  #isAwaited({ name, doubtful }) {
    return [...this.#running].some((step) => doubtful || step.pulled || name.startsWith(`${step.name}/`));
  }
}
