// Before the first step of a run can begin on a host, the log must have RUN_STARTED, and the host must have read the
// journal. A run that keeps losing its hosts without progress fails here.
import { RunlogError } from "../errors.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { tooManyCutOffsError } from "../lease/held-run-errors.js";
/** @import { HeldRun, Journal, Json } from "../types.js" */
/** @import { OpenSteps } from "./open-steps.js" */

/**
 * @typedef {Object} StartupOptions
 * @property {Json} [input] of the RUN_STARTED of a new run
 * @property {number} maxTakeovers the most takeovers in a row without a finished step
 * @property {number} [maxCutOffs] the most releases because a serverless invocation has run out of time
 */

/** Prepares a run for its first step on this host. */
export class RunStartup {
  #heldRun;
  #journal;
  #openSteps;
  #options;
  /** Whether `run` has succeeded. */
  isDone = false;

  /**
   * @param {HeldRun} heldRun
   * @param {Journal} journal
   * @param {OpenSteps} openSteps
   * @param {StartupOptions} options
   */
  constructor(heldRun, journal, openSteps, options) {
    this.#heldRun = heldRun;
    this.#journal = journal;
    this.#openSteps = openSteps;
    this.#options = options;
  }

  /** Starts the run if it is new, and reads the journal. Call it once. */
  async run() {
    const { input } = this.#options;
    const isNewRun = this.#heldRun.tail === 0;
    if (isNewRun) {
      const started = { type: "RUN_STARTED", threadId: this.#heldRun.threadId, runId: this.#heldRun.runId, input };
      await this.#heldRun.append([serializeEvent(started)]);
    }

    // These events withdraw what earlier hosts have left unfinished, and add the tool results of earlier runs.
    const eventsToAppend = await this.#journal.read();
    if (eventsToAppend.length > 0) await this.#heldRun.append(eventsToAppend.map(serializeEvent));

    this.#throwIfTooManyHostsLost();
    this.#openSteps.replayedSteps = this.#journal.past.size;
    this.isDone = true;
  }

  #throwIfTooManyHostsLost() {
    const { maxTakeovers, maxCutOffs = Infinity } = this.#options;
    const { takeovers, cutOffs } = this.#journal.withoutProgress;
    if (cutOffs > maxCutOffs) throw tooManyCutOffsError("A step", cutOffs);
    if (takeovers > maxTakeovers) {
      throw new RunlogError(
        "too_many_takeovers",
        `The run was taken over ${takeovers} times in a row, and no step finished. Its hosts died, or a blocked event loop kept them from renewing the lease.`,
      );
    }
  }
}
