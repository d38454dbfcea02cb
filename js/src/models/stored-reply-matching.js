// A host that takes a run over makes its model calls again, and each must get its stored reply. The name of the step
// decides that. It is made of the request's *digests*: four hashes, from coarse to exact. This file chooses the name,
// also for a request that has changed.
//
// Host A has sent the system prompt "Time: 10:00. Shop 7." and a user message. The *fit* of host B's request is:
//
//   exact         "Time: 10:00. Shop 7."
//   allButTimes   "Time: 10:05. Shop 7."
//   words         "Time: 10:05. Shop 8."     only words with a digit differ
//   userMessage   "Be brief."                the last user message and the number of tool results after it are equal
//   none          another user message       it is a new call
//
// A fit is a number, from 4 for `exact` down to 0 for `none`. `fitOf` compares any two requests in this way.
//
// A *changed* request, which is one of the three in the middle, gets the reply unless another request fits better. If
// that is ambiguous, it is sent anew if nothing has used the reply (the call is *droppable*). Otherwise the run fails,
// so that no call gets a wrong reply.
import { perObject } from "../platform/per-object-cache.js";
import { pause } from "../platform/timers.js";
import { failRun } from "./failure-reporting.js";
import { ReassignedReplies } from "./reassigned-replies.js";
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
  /** The stored replies that changed requests have got. Each was a guess, which a later request can put in doubt. */
  #reassignedReplies = new ReassignedReplies();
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
    // The run fails if a reply that another changed request has got may belong to this one.
    if (this.#reassignedReplies.areInDoubtAfter(request, fit)) throw this.#failAsDiverged(request);
    const [call, ...equallyGood] = calls;
    if (!call) return stepNameOf(request);

    if (this.#isAmbiguous(request, fit, call, equallyGood)) {
      if (call.isDroppable) return stepNameOf(request);
      throw this.#failAsDiverged(request);
    }
    if (hasOutcome(call)) this.#reassignedReplies.add({ changed: request, original: call.digests });
    this.#hasMatchedChangedRequest = true;
    return call.name;
  }

  /**
   * Reports whether a request could get the wrong reply. A call without an outcome has no reply, and so cannot cause
   * that.
   * @param {Digests} request
   * @param {number} fit of the request to these calls
   * @param {RecordedCall} call
   * @param {RecordedCall[]} equallyGood
   */
  #isAmbiguous(request, fit, call, equallyGood) {
    // Several calls for one request: their order decides, but parallel calls have none.
    const hasParallelCall = equallyGood.some(
      (later) => ranInParallel(call, later) && (hasOutcome(call) || hasOutcome(later)),
    );
    if (hasParallelCall) return true;
    // Several requests for one call: another one resembles this one at least as much as the call does, but is not
    // equal.
    const hasCompetingRequest = [...this.#waitingRequests].some((waiting) => {
      const likeness = fitOf(waiting, request);
      return likeness >= fit && likeness < fits.exact;
    });
    return hasCompetingRequest && hasOutcome(call);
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
    // Steps with the same name are numbered from 1.
    const wasMadeOnThisHost = call.number <= this.#scope.countOf(call.name);
    return !wasMadeOnThisHost && fit >= this.#requiredFit(call);
  }

  /**
   * Returns how well a request must fit a call to get its reply.
   * @param {RecordedCall} call
   */
  #requiredFit({ fullName, isFromFailedRun, isDroppable }) {
    // A host has dropped this call, and has sent another request instead. Its prompt can depend on another dropped
    // reply, so only the times may differ.
    if (this.#scope.order.replies.isDropped(fullName)) return fits.allButTimes;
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
