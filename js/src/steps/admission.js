import { RunlogError } from "../error.js";

/**
 * Admission decides whether a step may begin. During a drain, only a step that a running step waits for may. When the agent
 * has called another one, the run is given up as soon as no step runs.
 */
export class Admission {
  #hold;
  #outbox;
  #draining;
  /** The steps between their `begin` and their record. @type {Set<import("./performer.js").Task>} */
  #running = new Set();
  /** Rejects when the run is given up. It exists when a step was refused. @type {Promise<never> | undefined} */
  #refusal;

  /**
   * @param {import("../hold.js").Hold} hold
   * @param {import("./outbox.js").Outbox} outbox
   * @param {AbortSignal} draining
   */
  constructor(hold, outbox, draining) {
    this.#hold = hold;
    this.#outbox = outbox;
    this.#draining = draining;
  }

  /**
   * admit does the work of a step. If the step may not begin, it rejects when the run is given up.
   * @template T
   * @param {import("./performer.js").Task} task
   * @param {() => Promise<T>} work
   */
  async admit(task, work) {
    if (this.#draining.aborted && !this.#isAwaited(task)) return this.#refuse();
    this.#running.add(task);
    try {
      return await work();
    } finally {
      this.#running.delete(task);
      this.#releaseIfQuiet();
    }
  }

  /** @param {import("./performer.js").Task} task */
  #isAwaited({ name, doubtful }) {
    return [...this.#running].some((other) => doubtful || other.pulled || name.startsWith(`${other.name}/`));
  }

  /** @returns {Promise<never>} */
  #refuse() {
    const { signal } = this.#hold;
    signal.throwIfAborted();
    this.#refusal ??= new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason), { once: true }));
    this.#releaseIfQuiet();
    return this.#refusal;
  }

  #releaseIfQuiet() {
    if (!this.#refusal || this.#running.size > 0) return;
    void this.#outbox.drained().then(() => this.#hold.stop(new RunlogError("released", "the client drains")));
  }
}
