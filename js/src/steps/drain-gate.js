// A host that drains lets its running steps finish, and leaves new steps to the next host.
import { onAbort } from "../platform/abort-signals.js";
/** @import { HeldRun, Task } from "../types.js" */

/**
 * Decides whether a step may begin. During a drain, a step may begin only if a running step waits for it. If the agent
 * calls any other step, the host releases the run as soon as no step runs.
 */
export class DrainGate {
  #heldRun;
  #openSteps;
  #draining;
  /**
   * The steps between their `begin` and their record.
   * @type {Set<Task>}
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
   * @param {Task} task
   * @param {() => Promise<T>} work
   */
  async admit(task, work) {
    if (this.#draining.aborted && !this.#isAwaited(task)) {
      const { signal } = this.#heldRun;
      signal.throwIfAborted();
      this.#openSteps.blockByDrain(task);
      this.#released ??= new Promise((_, reject) => onAbort(signal, reject));
      return this.#released;
    }
    this.#running.add(task);
    try {
      return await work();
    } finally {
      this.#running.delete(task);
    }
  }

  /**
   * Reports whether a running step may be waiting for this one.
   * @param {Task} task
   */
  #isAwaited({ name, doubtful }) {
    return [...this.#running].some((other) => doubtful || other.pulled || name.startsWith(`${other.name}/`));
  }
}
