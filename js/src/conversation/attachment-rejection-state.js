// A provider can reject a prompt because of one attachment. This file has the state of one attachment, which says
// whether prompts leave it out. For example, with an image that the provider cannot read:
//
//   run 1      fails with an error that names no cause    the image is left out
//   runs 2, 3  get replies without it                     it comes back, for a last try
//   run 4      fails again                                it is left out for good
//
// If the first error surely blames an attachment, there is no last try. "This model" is the one that gets the new
// prompt. rejected-attachment-detection.js reads the earlier runs, and updates this state for each.
/** @import { Json } from "../types.js" */
/** @import { Call } from "./attachment-error-classification.js" */

/**
 * @typedef {Object} Rejection
 * @property {string} reason of the failed call
 * @property {number} turn the index of the user message of the failed run
 * @property {boolean} isFinal the attachment gets no last try
 * @property {number} replies the number of runs with a reply since then
 */

/**
 * @typedef {Object} Failure a failed call that the attachment may have caused
 * @property {Call} call
 * @property {number} turn
 * @property {boolean} hasWorked this model has replied with the attachment, and the conversation has a reply after it
 * @property {boolean} isQuoted the error contains the attachment's link
 * @property {boolean} isUnrelated prompts get the same error without any attachments
 */

const maxUnlikelyFailures = 3;
const repliesBeforeLastTry = 2;

export class AttachmentRejectionState {
  // Three levels of evidence that the attachment works, the weakest first. They are set from outside, and also help to
  // choose between several suspected attachments.
  /** Some model has replied to a prompt with it. */
  anyModelHasReplied = false;
  /** This model has, even if that run failed later. */
  thisModelHasReplied = false;
  /** This model has, in a run that had no failure against the attachment. */
  isAccepted = false;

  /**
   * Set while prompts leave the attachment out.
   * @type {Rejection | undefined}
   */
  rejection;
  #failedRuns = 0;
  #isLastTry = false;

  /**
   * @param {number} messageIndex
   * @param {Json} part of that message
   * @param {string} name the short hash under which step records list it
   */
  constructor(messageIndex, part, name) {
    this.messageIndex = messageIndex;
    this.part = part;
    this.name = name;
  }

  /**
   * Counts a failed run, and leaves the attachment out after too many.
   * @param {Failure} failure
   */
  countFailure(failure) {
    const { call, turn, hasWorked, isQuoted } = failure;
    const likelihood = this.#likelihoodOf(failure);
    let allowedFailures = 0;
    if (likelihood === "unlikely") allowedFailures = maxUnlikelyFailures;
    else if (hasWorked && !isQuoted) allowedFailures = 1; // a later tool result is the more likely cause

    this.#failedRuns++;
    if (this.#failedRuns <= allowedFailures) return;
    this.rejection = { reason: call.reason, turn, isFinal: this.#isLastTry || likelihood === "sure", replies: 0 };
  }

  /**
   * Returns how likely the attachment has caused a failure.
   * @param {Failure} failure
   * @returns {"sure" | "possible" | "unlikely"}
   */
  #likelihoodOf({ call: { blames }, hasWorked, isUnrelated }) {
    if (isUnrelated) return "unlikely";
    if (blames === "attachment") return "sure";
    if (blames === "size" && !hasWorked) return "sure";
    if (blames === "setting" || this.isAccepted) return "unlikely";
    return "possible";
  }

  /** Counts a run that has got a reply while the attachment was left out. */
  countReplyWithout() {
    const { rejection } = this;
    if (!rejection) return;
    rejection.replies++;
    if (rejection.replies !== repliesBeforeLastTry || rejection.isFinal) return;
    this.rejection = undefined;
    this.#isLastTry = true;
  }

  /** Clears the attachment: this model has replied with it, or prompts fail in the same way without attachments. */
  forgetFailures() {
    this.rejection = undefined;
    this.#isLastTry = false;
    this.#failedRuns = 0;
  }
}
