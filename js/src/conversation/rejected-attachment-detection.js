// A provider can reject a prompt because of one attachment, such as a damaged image, but its error seldom says which
// one. This file goes through the earlier runs of a chat, and guesses which attachments later prompts must leave out.
// The Python package has the same rules. For example, a chat has the files A and B:
//
//   run 1 sends A, and gets a reply    A is accepted
//   run 2 sends A and B, and fails     both are *suspects*. B is the more likely one, so the failure counts against B
//   run 3 leaves B out. If it gets
//     a reply                          B stays out, until `AttachmentRejectionState` gives it a last try
//     the same error                   B may be innocent, and the failure counts against A
//
// If a prompt without any attachments still gets that error, they were not the cause, and are sent again at once.
import { mostLikelyOf, explainsError, isQuoted } from "./attachment-suspects.js";
import { matcherOf } from "./prompt-attachment-matching.js";
/** @import { Json } from "../types.js" */
/** @import { Call } from "./attachment-error-classification.js" */
/** @import { AttachmentRejectionState } from "./attachment-rejection-state.js" */
/** @import { Suspect } from "./attachment-suspects.js" */

/**
 * @typedef {Object} EarlierRun
 * @property {Call[]} allCalls its model calls
 * @property {Call[]} calls those that count for "this model", which gets the new prompt
 * @property {number} end the index of its last message
 */

/** Gets the runs of a branch in their order, and updates the state of each attachment. */
export class RejectedAttachmentDetector {
  /**
   * The attachments of the chat. The caller adds them before the first run, and reads their `rejection` after the last.
   * While a file has a `rejection`, prompts leave it out. It has the `reason` and the `turn` (the index of the user
   * message) of the failure, and counts the runs with `replies` since then. If it `isFinal`, there is no last try.
   * @type {AttachmentRejectionState[]}
   */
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
    const turn = this.#messages.findLastIndex(({ role }, index) => index <= run.end && role === "user");
    const files = this.files.filter(({ messageIndex }) => messageIndex <= run.end);
    // A file is left out only from the next user message on. So a retry of the same turn has sent it again.
    const sent = files.filter(({ rejection }) => !rejection || rejection.turn === turn);
    const leftOut = files.filter((file) => !sent.includes(file));

    const suspects = mostLikelyOf(this.#reviewSent(sent, run), this.#messages);
    this.#reviewLeftOut(leftOut, run, suspects);
    for (const suspect of suspects) {
      const { file, call } = suspect;
      // This sets the file's `rejection`: at once, or after several failures if the evidence is weak.
      file.countFailure({
        call,
        turn,
        hasWorked: file.thisModelHasReplied && this.#isFollowedByReply(file, run),
        isQuoted: isQuoted(suspect),
        isUnrelated: this.#unrelatedReasons.includes(call.reason),
      });
    }
  }

  /**
   * Records which of the sent files have worked, and returns those that were in a failed prompt.
   * @param {AttachmentRejectionState[]} sent
   * @param {EarlierRun} run
   * @returns {Suspect[]}
   */
  #reviewSent(sent, run) {
    const callHadFile = matcherOf(run.allCalls, sent);
    const suspects = [];
    for (const file of sent) {
      const isFollowedByReply = this.#isFollowedByReply(file, run);
      // A failure outside model steps does not count against a file after which the model has replied.
      const calls = run.calls.filter((call) => callHadFile(call, file) && !(call.isOther && isFollowedByReply));
      const hasReplied = calls.some(({ isAnswered }) => isAnswered);
      file.anyModelHasReplied ||= run.allCalls.some((call) => call.isAnswered && callHadFile(call, file));
      file.thisModelHasReplied ||= hasReplied;

      const failedCall = findFailureAgainst(file, calls, isFollowedByReply);
      if (failedCall) {
        suspects.push({ file, call: failedCall });
      } else if (hasReplied) {
        // The file has worked, and no failure of this run counts against it. That also removes its `rejection`.
        file.forgetFailures();
        file.isAccepted = true;
      }
    }
    return suspects;
  }

  /**
   * Records what a run shows about the files that it has left out.
   * @param {AttachmentRejectionState[]} leftOut
   * @param {EarlierRun} run
   * @param {Suspect[]} suspects
   */
  #reviewLeftOut(leftOut, { calls }, suspects) {
    const hasReplied = calls.some(({ isAnswered }) => isAnswered);
    const reasons = calls.filter(({ blames }) => blames).map(({ reason }) => reason);
    // A run without suspects shows which errors have another cause: its own errors, or none if the model has replied.
    if (calls.length > 0 && suspects.length === 0) this.#unrelatedReasons = hasReplied ? [] : reasons;
    const failsWithoutAttachments = this.#unrelatedReasons.length > 0 && suspects.length === 0;

    for (const file of leftOut) {
      const { rejection } = file;
      if (!rejection) continue;
      if (!reasons.includes(rejection.reason)) {
        if (hasReplied) file.countReplyWithout();
        continue;
      }
      // The run has got the same error without the file. That means nothing if leaving it out has helped before.
      if (rejection.replies > 0) continue;
      if (failsWithoutAttachments) file.forgetFailures();
      // The file may be innocent, and deserves a last try, unless a second bad file explains the error: one that is
      // new to this model, or whose link the error quotes.
      else if (!suspects.some(explainsError)) rejection.isFinal = false;
    }
  }

  /**
   * Reports whether the conversation has an assistant message between a file and the end of a run.
   * @param {AttachmentRejectionState} file
   * @param {EarlierRun} run
   */
  #isFollowedByReply({ messageIndex }, { end }) {
    return this.#messages.slice(messageIndex + 1, end + 1).some(({ role }) => role === "assistant");
  }
}

/**
 * Returns the failed call that counts against a file, if there is one.
 * @param {AttachmentRejectionState} file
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
