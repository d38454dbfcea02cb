// A host that takes a run over makes its model calls again, and each must get its stored reply. The name of the step
// decides that (see step-names.js). This file chooses the name for each request:
//
//   - A new request, or one that equals a recorded call, gets its own name.
//   - A request that has changed, for example by a deploy, gets the name of the recorded call that it fits best.
//   - An ambiguous request is sent anew if nothing has used the recorded reply. If something has, the run fails with
//     `steps_diverged`, so that no call gets a wrong reply.
//
// Each scope (the agent, or the function of one step) matches its own calls. Here a request is given by its digests:
// four hashes, from coarse to exact. The *fit* of two requests says what they have in common. From worst to best:
//
//   none          nothing
//   userMessage   the last user message, and the number of tool results after it
//   words         everything but the words that have a digit, such as dates and ids
//   allButTimes   everything but the times
//   exact         everything
//
// A recorded call is *droppable* if nothing has used its reply, so that a host can go on without it.
import { perObject } from "../platform/per-object-cache.js";
import { pause } from "../platform/timers.js";
import { warnOnce } from "../warnings.js";
import { failRun } from "./failure-reporting.js";
import { hasOutcome, recordedCallsIn } from "./recorded-model-calls.js";
import { fitOf, fits, stepNameOf } from "./step-names.js";
/** @import { Scope } from "../types.js" */
/** @import { RecordedCall } from "./recorded-model-calls.js" */
/** @import { Digests } from "./step-names.js" */

/** How long the first changed request of a scope waits, in case a parallel request fits the stored reply better. */
const firstWaitMs = 500;
/** The same for later ones. */
const laterWaitMs = 5;

/** Returns the matcher of a scope. The scope must have loaded its step records. */
export const matcherOf = perObject((/** @type {Scope} */ scope) => new ModelCallMatcher(scope));

class ModelCallMatcher {
  #scope;
  #recordedCalls;
  /**
   * The changed requests that have got a stored reply, each with the original request that the reply was for.
   * @type {Array<{ changed: Digests, original: Digests }>}
   */
  #reassignments = [];
  /**
   * The changed requests that are waiting to choose a recorded call.
   * @type {Set<Digests>}
   */
  #waitingRequests = new Set();
  /** @type {Promise<void> | undefined} */
  #firstWait;
  #hasMatchedChangedRequest = false;

  /** @param {Scope} scope */
  constructor(scope) {
    this.#scope = scope;
    this.#recordedCalls = recordedCallsIn(scope);
  }

  /**
   * Chooses the step name for a request, and calls `beginStep` with it. That function must begin the step at once, so
   * that no other request chooses the same recorded call.
   * @template T
   * @param {Digests} request
   * @param {(name: string) => Promise<T>} beginStep
   */
  async start(request, beginStep) {
    const { fit } = this.#bestCalls(request);
    if (fit === fits.exact) return beginStep(stepNameOf(request));
    const hasChanged = fit > fits.none;
    if (hasChanged) {
      this.#waitingRequests.add(request);
      await this.#waitForParallelRequests();
      // The worse a request fits, the longer it waits, so that better fitting requests choose first.
      for (let rank = fits.allButTimes; rank > this.#bestCalls(request).fit; rank--) await pause(laterWaitMs);
      this.#waitingRequests.delete(request);
    }
    return beginStep(this.#chooseName(request));
  }

  /** All changed requests that come before the first match share one long wait. */
  #waitForParallelRequests() {
    if (this.#hasMatchedChangedRequest) return pause(laterWaitMs);
    this.#firstWait ??= pause(firstWaitMs).then(() => {
      this.#firstWait = undefined;
    });
    return this.#firstWait;
  }

  /**
   * Returns the name of the recorded call that a changed request stands for, or else the request's own name.
   * @param {Digests} request
   */
  #chooseName(request) {
    const { fit, calls } = this.#bestCalls(request);
    this.#checkReassignments(request, fit);
    const [call, ...equallyGood] = calls;
    if (!call) return stepNameOf(request);

    // Ambiguity matters only for a call with an outcome. One without is sent again, so nobody gets a wrong reply.
    const isAmbiguous =
      equallyGood.some((later) => ranInParallel(call, later) && (hasOutcome(call) || hasOutcome(later))) ||
      (hasOutcome(call) && this.#isSimilarRequestWaiting(request, fit));
    if (isAmbiguous) {
      if (call.isDroppable) return stepNameOf(request);
      throw this.#failAsDiverged(request);
    }
    if (hasOutcome(call)) this.#reassignments.push({ changed: request, original: call.digests });
    this.#hasMatchedChangedRequest = true;
    return call.name;
  }

  /**
   * Reports whether another waiting request competes for this request's recorded call. It does if it is not equal to
   * this request, but resembles it at least as much as the recorded call does.
   * @param {Digests} request
   * @param {number} fit of the request to its recorded call
   */
  #isSimilarRequestWaiting(request, fit) {
    return [...this.#waitingRequests].some((waiting) => {
      const likeness = fitOf(waiting, request);
      return likeness >= fit && likeness < fits.exact;
    });
  }

  /**
   * Checks whether this request shows that a stored reply may have gone to the wrong changed request. It throws if:
   *   - this request fits the reply's original request better than the changed request did, or
   *   - it resembles the changed request as much as the original does, and has no better recorded call left. Only their
   *     order could tell the two apart, and timers can reverse that.
   * In the second case, requests that differ only in their times, as in a loop, get a warning. Equal requests pass.
   * @param {Digests} request
   * @param {number} remainingFit how well it fits the best call that is left
   */
  #checkReassignments(request, remainingFit) {
    for (const { changed, original } of this.#reassignments) {
      const acceptedFit = fitOf(changed, original);
      if (fitOf(request, original) > acceptedFit) throw this.#failAsDiverged(request);

      const likeness = fitOf(request, changed);
      const competesForReply = remainingFit <= acceptedFit && likeness >= acceptedFit;
      if (!competesForReply) continue;
      if (likeness < fits.allButTimes) throw this.#failAsDiverged(request);
      if (likeness === fits.allButTimes) {
        warnOnce(
          "several requests to a model differ only in their times, so a new host has given them the stored replies in their order. If that order can change, put each into a step with its own name",
        );
      }
    }
  }

  /**
   * Returns the recorded calls that are left and fit a request best, and how well they fit.
   * @param {Digests} request
   */
  #bestCalls(request) {
    const usable = this.#recordedCalls.filter((call) => this.#canUse(request, call));
    const fit = usable.reduce((best, { digests }) => Math.max(best, fitOf(request, digests)), fits.none);
    return { fit, calls: usable.filter(({ digests }) => fitOf(request, digests) === fit) };
  }

  /**
   * @param {Digests} request
   * @param {RecordedCall} call
   */
  #canUse(request, call) {
    const fit = fitOf(request, call.digests);
    if (fit === fits.none) return false;
    // Steps with the same name are numbered from 1, and `countOf` says how many of them this host has called.
    const wasMadeOnThisHost = call.number <= this.#scope.countOf(call.name);
    return !wasMadeOnThisHost && fit >= this.#requiredFit(call);
  }

  /**
   * Returns how well a request must fit a call to get its reply.
   * @param {RecordedCall} call
   */
  #requiredFit({ fullName, isFromFailedRun, isDroppable }) {
    // A host has dropped this call, and has sent another request instead. Its prompt can depend on another dropped
    // reply, so only the times may differ. An older copy of this package lacks `replies`.
    if (this.#scope.order.replies?.isDropped(fullName)) return fits.allButTimes;
    // In the retry of a failed step, a prompt with other words is the fix, so it must not get the old reply.
    return isFromFailedRun && isDroppable ? fits.words : fits.userMessage;
  }

  /** @param {Digests} request */
  #failAsDiverged(request) {
    return failRun(
      this.#scope,
      "steps_diverged",
      "Several calls of a model have the same last user message, and their prompts have changed since an earlier host sent them. " +
        `This host cannot tell which reply belongs to ${this.#scope.prefix}${stepNameOf(request)}. Put each call or branch into a step with its own name.`,
    );
  }
}

/**
 * Reports whether a call with another request began before the first one had ended.
 * @param {RecordedCall} first
 * @param {RecordedCall} later
 */
const ranInParallel = (first, later) => later.name !== first.name && later.startIndex < first.endIndex;
