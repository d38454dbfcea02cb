// Keeps the steps of the run view up to date. The methods return what was loaded last, and start a request if that can
// be out of date. The view is drawn again after each response. An error that lasts is only logged, because the
// view works without steps.
import { LatestRequest, paced } from "../api/latest-request.js";
import { logOnly } from "./on-demand-data.js";
import { noSteps, stepsOf } from "./step-data.js";
import { earlierCalls } from "./step-names.js";

/** @import { Frame, Run, StepsResponse } from "../types.d.ts" */

export class StepLoader {
  #steps;
  #earlierCalls;

  /**
   * @param {Frame} frame
   * @param {Run} run
   * @param {StepsResponse} [loaded] the steps with which the view opens, if they could be read
   */
  constructor(frame, run, loaded) {
    this.#steps = new LatestRequest(
      frame,
      paced(() => stepsOf(run)),
      logOnly,
    );
    if (loaded) {
      this.#steps.value = loaded;
      this.#steps.key = versionOf(run, 0);
    }
    this.#earlierCalls = new LatestRequest(frame, (/** @type {string} */ _) => earlierCalls(run.runId), logOnly);
  }

  /**
   * @param {Run} run its newest state
   * @param {number} newRecords the number of step records that have arrived since the view opened
   */
  steps(run, newRecords) {
    return this.#steps.want(versionOf(run, newRecords)) ?? noSteps;
  }

  /** The tool calls of the earlier runs. They are loaded once. */
  earlierCalls() {
    return this.#earlierCalls.want("");
  }
}

/**
 * Returns a text that changes whenever the steps can have changed.
 * @param {Run} run
 * @param {number} newRecords
 */
const versionOf = ({ ended, epoch, lease, wait }, newRecords) =>
  [newRecords, ended, epoch, lease?.state, wait?.for].join();
