// After a takeover, a model request that has changed can get the stored reply of the *original* request that it
// resembles. That is a guess, and a later request can show that it may have been wrong.
//
// Say the original has the system prompt "Shop 7.", and its reply went to a request with "Be brief.". If a request with
// "Shop 8." follows, that one would have fitted better. `fitOf` measures this: the higher, the more alike.
import { warnOnce } from "../warnings.js";
import { fitOf, fits } from "./step-names.js";
/** @import { Digests } from "./step-names.js" */

/**
 * @typedef {{ changed: Digests, original: Digests }} Reassignment the request that got a reply, and the one it was for
 */

export class ReassignedReplies {
  /** @type {Reassignment[]} */
  #reassignments = [];

  /** @param {Reassignment} reassignment */
  add(reassignment) {
    this.#reassignments.push(reassignment);
  }

  /**
   * Reports whether a later request shows that a reply may have gone to the wrong request.
   * @param {Digests} request
   * @param {number} remainingFit how well it fits the best recorded call that is left
   */
  areInDoubtAfter(request, remainingFit) {
    for (const { changed, original } of this.#reassignments) {
      const acceptedFit = fitOf(changed, original);
      if (fitOf(request, original) > acceptedFit) return true;

      // If this request could have got the reply just as well, only their order has decided. Timers can reverse that.
      const likeness = fitOf(request, changed);
      const competesForReply = remainingFit <= acceptedFit && likeness >= acceptedFit;
      if (!competesForReply) continue;
      // That is accepted only for equal requests, and for those that differ only in their times, as in a loop.
      if (likeness < fits.allButTimes) return true;
      if (likeness === fits.allButTimes) {
        warnOnce(
          "several requests to a model differ only in their times, so a new host has given them the stored replies in their order. If that order can change, put each into a step with its own name",
        );
      }
    }
    return false;
  }
}
