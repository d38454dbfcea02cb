// An agent can return while steps that it has not awaited still run. Their outcomes belong into the log, so the run
// ends only after them. This file waits for such steps, and warns of those that take long.
import { pause } from "../platform/timers.js";
/** @import { Scope } from "../types.js" */

/** After this time, the host names the steps that keep the run of an ended agent open. */
const warnAfterMs = 10_000;

/** The steps of a run that were called and have not ended. */
export class PendingSteps {
  #runId;
  #replaying;
  /**
   * For each step, a promise that resolves at its end, and its name. Other work that the run waits for has no name.
   * @type {Map<Promise<unknown>, string | undefined>}
   */
  #running = new Map();

  /**
   * @param {string} runId
   * @param {import("./work-counter.js").WorkCounter} replaying counts the pending steps that have a stored result
   */
  constructor(runId, replaying) {
    this.#runId = runId;
    this.#replaying = replaying;
  }

  get isEmpty() {
    return this.#running.size + this.#replaying.size === 0;
  }

  /**
   * Counts a step as pending until its outcome settles. It returns a promise that resolves then.
   * @param {Promise<unknown>} outcome
   * @param {{ scope?: Scope, name?: string }} [step]
   */
  add(outcome, { scope, name } = {}) {
    const forget = () => {
      this.#running.delete(ended);
      scope?.running.delete(ended);
    };
    /** @type {Promise<unknown>} */
    const ended = outcome.then(forget, forget);
    this.#running.set(ended, name);
    scope?.running.add(ended);
    return ended;
  }

  /** Waits for the pending steps, and for those that follow from them. */
  async allEnded() {
    /** @type {Set<string>} */
    const reported = new Set();
    const timer = setInterval(() => this.#warnOfSlowSteps(reported), warnAfterMs);
    while (!this.isEmpty) {
      await Promise.all([...this.#running.keys(), this.#replaying.zero()]);
      await pause(0); // the code that awaits a step may call the next one
    }
    clearInterval(timer);
  }

  /** @param {Set<string>} reported the steps that earlier warnings have named */
  #warnOfSlowSteps(reported) {
    const names = [];
    for (const name of this.#running.values()) {
      if (name === undefined || reported.has(name)) continue;
      reported.add(name);
      names.push(name);
    }
    if (names.length > 0)
      console.warn(
        `runlog: the agent of run ${this.#runId} has ended, but the run still waits for the step ${names.join(", ")}. Give it a timeoutMs.`,
      );
  }
}
