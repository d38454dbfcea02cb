// Before the first step of a run can begin on a host, the log must have RUN_STARTED, and the host must have read the
// *journal*: what earlier hosts have left in the log. A run that keeps losing its hosts without progress fails here.
import { RunlogError } from "../errors.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { tooManyCutOffsError } from "../lease/held-run-errors.js";
import { containUnhandledErrors } from "../runtime/unhandled-errors.js";
import { eventsBeforeRelease, resultsBeforeRelease } from "./release-events.js";
/** @import { Json, Parts } from "../types.js" */

/**
 * @typedef {Object} StartupOptions
 * @property {Json} [input] of the RUN_STARTED of a new run
 * @property {number} maxTakeovers the most takeovers in a row without a finished step
 * @property {number} [maxCutOffs] the most releases because a serverless invocation has run out of time
 */

/** Prepares a run for its first step on this host. */
export class RunStartup {
  #parts;
  #options;
  /** Whether `run` has succeeded. */
  isDone = false;

  /**
   * @param {Parts} parts
   * @param {StartupOptions} options
   */
  constructor(parts, options) {
    this.#parts = parts;
    this.#options = options;
  }

  /** Starts the run if it is new, and reads the journal. Call it once. */
  async run() {
    const { steps, heldRun, journal, openSteps } = this.#parts;
    const { input } = this.#options;
    // Keep an unhandled error of this agent from ending the process. `remains` is a weak handle of the run.
    if (steps.globalHooks) containUnhandledErrors(steps.remains);
    heldRun.onRelease = () => eventsBeforeRelease(this.#parts);
    heldRun.separateAppendsOnRelease = () => resultsBeforeRelease(this.#parts);

    const isNewRun = heldRun.tail === 0;
    if (isNewRun) {
      const started = { type: "RUN_STARTED", threadId: heldRun.threadId, runId: heldRun.runId, input };
      await heldRun.append([serializeEvent(started)]);
    }

    // These events withdraw what earlier hosts have left unfinished, and add the tool results of earlier runs.
    const eventsToAppend = await journal.read();
    if (eventsToAppend.length > 0) await heldRun.append(eventsToAppend.map(serializeEvent));

    this.#throwIfTooManyHostsLost();
    openSteps.replayedSteps = journal.past.size; // the number of steps that earlier hosts have called
    this.isDone = true;
  }

  #throwIfTooManyHostsLost() {
    const { maxTakeovers, maxCutOffs = Infinity } = this.#options;
    const { takeovers, cutOffs } = this.#parts.journal.withoutProgress;
    if (cutOffs > maxCutOffs) throw tooManyCutOffsError("A step", cutOffs);
    if (takeovers > maxTakeovers) {
      throw new RunlogError(
        "too_many_takeovers",
        `The run was taken over ${takeovers} times in a row, and no step finished. Its hosts died, or a blocked event loop kept them from renewing the lease.`,
      );
    }
  }
}
