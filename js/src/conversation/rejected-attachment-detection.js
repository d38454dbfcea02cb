// A provider can reject a prompt because of one attachment, such as a damaged image. This module decides, from the
// model calls of earlier runs, which attachments later prompts must leave out. Providers have no common error code for
// this, so it guesses from the status and the text of each error. The Python package has the same rules:
//
// 1. Each run with a rejected prompt counts as one failure of its most likely attachments (the suspects), and a reply
//    resets the count. After one to four failures, prompts leave the attachment out. If prompts still fail, the next
//    most likely attachments are left out, too.
// 2. An attachment stays out for good if the error blamed an attachment, and prompts without it no longer get that
//    error. Otherwise the attachment is sent again after two runs with replies, as a last try.
// 3. If a prompt without any attachments fails with the same error, they were not the cause, and are sent again at
//    once.
//
// In the code, an attachment is a `File`. "This model" is the model that will get the new prompt.
import { mostLikelyOf, explainsError, isQuoted } from "./attachment-suspects.js";
import { matcherOf } from "./prompt-attachment-matching.js";
/** @import { Json } from "../types.js" */
/** @import { Call } from "./attachment-error-classification.js" */
/** @import { Suspect } from "./attachment-suspects.js" */

/**
 * @typedef {Object} File an attachment of the conversation, and what is known about it
 * @property {number} messageIndex
 * @property {Json} part
 * @property {string} name the short hash under which step records list it
 * @property {number} failures how many runs have failed with it as a suspect since it was last accepted
 * @property {boolean} [anyModelHasReplied] some model has replied to a prompt with it
 * @property {boolean} [thisModelHasReplied] this model has replied to a prompt with it, even if that run failed later
 * @property {boolean} [isAccepted] this model has replied to a prompt with it, in a run that had no failure against it
 * @property {boolean} [isLastTry] it has come back by rule 2
 * @property {Rejection} [rejection] is set while prompts leave it out
 */

/**
 * @typedef {Object} EarlierRun
 * @property {Call[]} allCalls its model calls. `isAnswered` says that the model has replied. `reason` is the error's
 *   text without numbers and ids. `blames` says what it points to: "attachment", "size" (the prompt is too
 *   large), "setting" (another part of the request) or "unknown". It is empty if no attachment can be the cause
 * @property {Call[]} calls the part of `allCalls` that counts for this model
 * @property {number} end the index of its last message
 */

/**
 * @typedef {Object} Rejection
 * @property {string} reason of the failed call
 * @property {number} turn the index of the user message of the failed run
 * @property {boolean} isFinal the attachment stays out for good, and gets no last try (rule 2)
 * @property {number} replies the number of runs with a reply since then
 */

/** @typedef {"sure" | "possible" | "unlikely"} Likelihood that an attachment has caused an error */

/** An attachment that is unlikely to be the cause is left out only after more failures than this. */
const maxUnlikelyFailures = 3;
const repliesBeforeLastTry = 2;

/** Gets the runs of a branch in their order, and updates what is known about each attachment. */
export class AttachmentVerdicts {
  /** @type {File[]} */
  files = [];
  #messages;
  /**
   * The reasons for which prompts fail even without attachments.
   * @type {string[]}
   */
  #unrelatedReasons = [];

  /** @param {Json[]} messages */
  constructor(messages) {
    this.#messages = messages;
  }

  /** @param {EarlierRun} run the next run */
  applyRun(run) {
    // A turn is identified by the index of its user message.
    const turn = this.#messages.findLastIndex(({ role }, index) => index <= run.end && role === "user");
    const files = this.files.filter(({ messageIndex }) => messageIndex <= run.end);
    // An attachment is left out only from the next user message on. So a retry of the same turn has sent it again.
    const sent = files.filter(({ rejection }) => !rejection || rejection.turn === turn);
    const leftOut = files.filter((file) => !sent.includes(file));

    const suspects = mostLikelyOf(this.#reviewSent(sent, run), this.#messages);
    this.#reviewLeftOut(leftOut, run, suspects);
    for (const suspect of suspects) this.#countFailure(suspect, run, turn);
  }

  /**
   * Records which of the sent attachments have worked, and returns those that were in a failed prompt.
   * @param {File[]} sent
   * @param {EarlierRun} run
   * @returns {Suspect[]}
   */
  #reviewSent(sent, run) {
    const callHadFile = matcherOf(run.allCalls, sent);
    const suspects = [];
    for (const file of sent) {
      const isFollowedByReply = this.#isFollowedByReply(file, run);
      // A failure outside model steps (`isOther`) does not count against a file after which the model has replied.
      const calls = run.calls.filter((call) => callHadFile(call, file) && !(call.isOther && isFollowedByReply));
      const hasReplied = calls.some(({ isAnswered }) => isAnswered);
      file.anyModelHasReplied ||= run.allCalls.some((call) => call.isAnswered && callHadFile(call, file));
      file.thisModelHasReplied ||= hasReplied;

      const failedCall = findFailureAgainst(file, calls, isFollowedByReply);
      if (failedCall) {
        suspects.push({ file, call: failedCall });
      } else if (hasReplied) {
        forgetFailures(file);
        file.isAccepted = true;
      }
    }
    return suspects;
  }

  /**
   * Brings back attachments that a run has left out (rules 2 and 3).
   * @param {File[]} leftOut
   * @param {EarlierRun} run
   * @param {Suspect[]} suspects
   */
  #reviewLeftOut(leftOut, { calls }, suspects) {
    const hasReplied = calls.some(({ isAnswered }) => isAnswered);
    const reasons = calls.filter(({ blames }) => blames).map(({ reason }) => reason);
    // A run without suspects shows which errors have another cause: its own errors, or none if the model has replied.
    if (calls.length > 0 && suspects.length === 0) this.#unrelatedReasons = hasReplied ? [] : reasons;
    for (const file of leftOut) {
      if (!file.rejection) continue;
      const errorPersists = reasons.includes(file.rejection.reason);
      if (errorPersists) this.#reconsider(file, file.rejection, suspects);
      else if (hasReplied) countReplyWithout(file, file.rejection);
    }
  }

  /**
   * Handles an error that persists although the file was left out. Nothing changes if a run has worked since then.
   * Otherwise the first of these cases applies:
   *   - The run has failed without any suspect. Then the file was not the cause, and is sent again (rule 3).
   *   - None of the run's suspects explains the error. Then the file may be innocent, so it gets its last try later
   *     (rule 2). A suspect explains an error if it is new to the model, or if the error quotes its link.
   * @param {File} file
   * @param {Rejection} rejection
   * @param {Suspect[]} suspects
   */
  #reconsider(file, rejection, suspects) {
    if (rejection.replies > 0) return;
    const failsWithoutAttachments = this.#unrelatedReasons.length > 0 && suspects.length === 0;
    if (failsWithoutAttachments) forgetFailures(file);
    else if (!suspects.some(explainsError)) rejection.isFinal = false;
  }

  /**
   * Counts a failure against an attachment, and rejects it after too many (rule 1).
   * @param {Suspect} suspect
   * @param {EarlierRun} run
   * @param {number} turn
   */
  #countFailure(suspect, run, turn) {
    const { file, call } = suspect;
    const hasWorked = Boolean(file.thisModelHasReplied) && this.#isFollowedByReply(file, run);
    const likelihood = this.#likelihoodOf(suspect, hasWorked);
    file.failures++;
    if (file.failures > allowedFailures(suspect, likelihood, hasWorked)) {
      file.rejection = { reason: call.reason, turn, isFinal: file.isLastTry || likelihood === "sure", replies: 0 };
    }
  }

  /**
   * Returns how likely an attachment is the cause of a failed call.
   * @param {Suspect} suspect
   * @param {boolean} hasWorked whether the model has replied with this attachment before
   * @returns {Likelihood}
   */
  #likelihoodOf({ file, call: { blames, reason } }, hasWorked) {
    if (this.#unrelatedReasons.includes(reason)) return "unlikely";
    if (blames === "attachment" || (blames === "size" && !hasWorked)) return "sure";
    return blames === "setting" || file.isAccepted ? "unlikely" : "possible";
  }

  /**
   * Reports whether the conversation has an assistant message between a file and the end of a run.
   * @param {File} file
   * @param {EarlierRun} run
   */
  #isFollowedByReply({ messageIndex }, { end }) {
    for (let index = messageIndex + 1; index <= end; index++) {
      if (this.#messages[index].role === "assistant") return true;
    }
    return false;
  }
}

/**
 * Returns the failed call that counts against a file, if there is one.
 * @param {File} file
 * @param {Call[]} calls the calls of a run that had the file
 * @param {boolean} isFollowedByReply then only the last call can count
 */
function findFailureAgainst(file, calls, isFollowedByReply) {
  const candidates = isFollowedByReply ? calls.slice(-1) : calls;
  const failedCall = candidates.findLast(({ blames }) => blames);
  // A file that was accepted before, and has got a reply in this run, too, is suspected only if the error blames an
  // attachment.
  const keepsWorking = file.isAccepted && calls.some(({ isAnswered }) => isAnswered);
  if (keepsWorking && failedCall?.blames !== "attachment") return undefined;
  return failedCall;
}

/**
 * Returns how many failures an attachment is allowed before prompts leave it out.
 * @param {Suspect} suspect
 * @param {Likelihood} likelihood
 * @param {boolean} hasWorked
 */
function allowedFailures(suspect, likelihood, hasWorked) {
  if (likelihood === "unlikely") return maxUnlikelyFailures;
  // If the model has replied with this attachment before, a later tool result is the more likely cause. So one failure
  // is allowed, unless the error quotes the attachment's link.
  return hasWorked && !isQuoted(suspect) ? 1 : 0;
}

/**
 * Counts a run that has worked without a file, and gives the file its last try after enough of them (rule 2).
 * @param {File} file
 * @param {Rejection} rejection
 */
function countReplyWithout(file, rejection) {
  rejection.replies++;
  if (rejection.replies !== repliesBeforeLastTry || rejection.isFinal) return;
  file.rejection = undefined;
  file.isLastTry = true;
}

/** @param {File} file */
function forgetFailures(file) {
  file.rejection = undefined;
  file.isLastTry = false;
  file.failures = 0;
}
