// A run that kills each of its hosts must not be taken over for ever. So a host counts from the step records how often
// the run has lost a host since its last finished step. For example:
//
//   lease 1   finishes a step, and dies
//   lease 2   is the first takeover. It releases the run, because that only waits
//   lease 3   is no takeover, and dies
//   lease 4   is the second takeover
import { epochsPerCycle } from "../lease/held-run.js";
/** @import { HeldRun } from "../types.js" */

/** Counts the takeovers and the cut-offs of a run since its last finished step. */
export class FailuresWithoutProgress {
  #heldRun;
  /** The leases up to the one that has finished the last step, and one more for each release since then. */
  #leasesWithoutTakeover = 1;
  /** How often the run was released because a serverless invocation ran out of time. */
  cutOffs = 0;

  /** @param {HeldRun} heldRun */
  constructor(heldRun) {
    this.#heldRun = heldRun;
  }

  get takeovers() {
    return this.#heldRun.leases - this.#leasesWithoutTakeover;
  }

  /**
   * Adds the next record of the run.
   * @param {import("./step-record.js").Stored} stored
   */
  add({ record }) {
    if (record.cutOff === true) this.cutOffs++;
    if (record.released === true) this.#leasesWithoutTakeover++;
  }

  /**
   * Starts both counts again if the outcome of a step is progress.
   * @param {import("./step-record.js").Stored} outcome
   */
  addOutcome({ record, epoch }) {
    // `interrupted` only says that a step which must not repeat has lost its host or has timed out.
    if (record.interrupted) return;
    // The epoch counts the run's leases, but the cluster can have added a multiple of `epochsPerCycle` to it.
    this.#leasesWithoutTakeover = epoch % epochsPerCycle;
    this.cutOffs = 0;
  }
}
