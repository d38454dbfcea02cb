// A tool that is not durable has no step that stores its result. But the provider's library sends that result with its
// next request to the model. So this file tracks the tool calls of a run, and pairs the results in each request with
// them. That also serves a durable tool that could not tell which call it serves.
//
// A call is *paired* once a request has had its result. It can have a result before that, from an earlier host. A
// *silent* request, such as that of a guardrail, stays out of the conversation, and so do the tool calls of its reply.
//
// `steps.toolPlaces` has the id of each call whose durable tool has begun, with the scope in which it was called.
//
// A call has two ids: `id` in the conversation, and `sentId`, which the library knows. A `Sender` describes the request
// that carries a result.
//
// tool-result-matching.js finds the call of one result, and tool-result-storing.js stores the result.
import { shortIdOf } from "../conversation/tool-call-ids.js";
import { canonicalJson } from "../json.js";
import { perObject } from "../platform/per-object-cache.js";
import { earlierCallsOf } from "./earlier-tool-calls.js";
import { earlierReplies } from "./recorded-model-calls.js";
import { callsIn } from "./reply-record.js";
import { formatNamed } from "./request-recognition.js";
import { findCallOfResult, isSilentCall } from "./tool-result-matching.js";
import { resultKeyOf, storeResult } from "./tool-result-storing.js";
import { nameAndArgsOf } from "./tool-results-in-requests.js";
/** @import { ModelRequest, Scope, Steps } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */
/** @import { Sender, TrackedCall } from "./tool-result-matching.js" */
/** @import { SentResult } from "./tool-results-in-requests.js" */

/** Returns the pairing of a run. */
export const pairingOf = perObject((/** @type {Steps} */ steps) => new ResultPairing(steps));

class ResultPairing {
  #steps;
  /**
   * All tracked calls, also paired and silent ones, by their reply, id, name and arguments.
   * @type {Map<string, TrackedCall>}
   */
  #calls = new Map();
  /** The ids of the calls that earlier hosts have left without a result: a fixed copy of `callsWithoutResult`. */
  #idsLeftOpen;
  #tracksSkippedSteps = false;

  /** @param {Steps} steps that are ready */
  constructor(steps) {
    this.#steps = steps;
    /**
     * The ids of the calls that lack a result now. This is the journal's own set, and changes as the run goes on. A new
     * call must not get such an id, because the log would take both calls for the same one.
     */
    this.callsWithoutResult = steps.unansweredCalls ?? new Set(); // an older copy of this package lacks that set
    this.#idsLeftOpen = new Set(this.callsWithoutResult);
    // Other code of the run gets the deduplication key of a call's result through this hook.
    steps.resultKeyOf = (id) => resultKeyOf(this.#newestWithId(id));
  }

  /**
   * Tracks the calls of a reply that the library gets.
   * @param {ModelRequest} request
   * @param {Reply} reply
   * @param {{ resultsDigest?: string, isReplayed: boolean }} origin `resultsDigest` is the digest of the request's
   *   tool results. `isReplayed` says that the reply comes from a step record
   */
  expect(request, reply, { resultsDigest, isReplayed }) {
    for (const call of this.#callsIn(request, reply, isReplayed)) {
      const tracked = this.#track(call);
      tracked.resultsDigest = resultsDigest;
      tracked.isDelivered = true; // the library has got the call on this host
      if (isSilentCall(call)) continue;
      this.callsWithoutResult.add(call.id);
      // A new call can reuse the id of a finished one. So forget the scope in which a durable tool ran for that id.
      const isNew = tracked === call;
      if (isNew) this.#steps.toolPlaces.delete(call.id);
    }
  }

  /**
   * Reports whether a request, and not the step of a durable tool, has given a call its result.
   * @param {string} id
   */
  hasResultFromRequest(id) {
    const hasToolStep = this.#steps.toolPlaces.has(id);
    return !hasToolStep && this.#newestWithId(id)?.hasResult === true;
  }

  /**
   * Stores those results of a request that the conversation lacks. It returns the ids of their calls.
   * @param {Scope} scope
   * @param {SentResult[]} results
   * @param {Sender} sender
   */
  async storeResults(scope, results, sender) {
    // Only after the replay is it clear which steps this host has skipped.
    if (!this.#tracksSkippedSteps && !scope.isReplaying) this.#trackCallsOfSkippedSteps();
    await this.#trackCallsOfEarlierRuns();
    const pairedIds = [];
    for (const sent of this.#possiblyNew(results)) {
      // The log has a short id in place of one that is too long.
      const loggedId = (await shortIdOf(sent.id)) ?? sent.id;
      const call = findCallOfResult([...this.#calls.values()], sent, loggedId, sender);
      if (!call) continue;
      // A silent request can have an invented result for a call of the conversation.
      if (sender.isSilent && !isSilentCall(call)) continue;
      if (await storeResult(this.#steps, call, sent)) pairedIds.push(call.id);
    }
    return pairedIds;
  }

  /**
   * A request repeats the whole conversation. Only the results of its newest turn matter, and those of unpaired calls.
   * @param {SentResult[]} results
   */
  #possiblyNew(results) {
    const unpaired = [...this.#calls.values()].filter(({ isPaired }) => !isPaired);
    const unpairedIds = new Set(unpaired.map(({ sentId }) => sentId));
    return results.filter(({ id, isNewest }) => isNewest || unpairedIds.has(id));
  }

  /**
   * Tracks the calls in the replies that earlier hosts have stored. This host does not get a reply from inside a
   * finished step, because it skips that step's function. A later request can still have the results of its calls.
   */
  #trackCallsOfSkippedSteps() {
    this.#tracksSkippedSteps = true;
    // A reply that OpenAI computes in the background counts only when it has ended.
    const calls = earlierReplies(this.#steps)
      .filter(({ background }) => !background || background.hasEnded)
      .flatMap((reply) => this.#callsIn({ format: formatNamed(reply.format) }, reply, true));
    const newestById = new Map(calls.filter((call) => !isSilentCall(call)).map((call) => [call.id, call]));
    for (const call of calls) {
      // An id can be reused only after its call has got a result.
      const isIdReused = !isSilentCall(call) && newestById.get(call.id) !== call;
      const hasResult = call.hasResult || isIdReused;
      this.#track({ ...call, hasResult, isPaired: hasResult });
    }
  }

  /**
   * Tracks the calls that earlier runs have left without a result, but only if this run resumes an interrupt. The
   * requests of other runs have only placeholders for these results.
   */
  async #trackCallsOfEarlierRuns() {
    const calls = await earlierCallsOf(this.#steps);
    if (calls.length === 0) return;
    const decisions = (await this.#steps.history()).resume ?? [];
    if (decisions.length === 0) return;
    // An empty `replyId` stands for a reply of an earlier run. A missing one would make the call silent.
    for (const earlier of calls)
      this.#track({ id: earlier.id, name: earlier.name, nameAndArgs: nameAndArgsOf(earlier), replyId: "", earlier });
  }

  /**
   * @param {Pick<ModelRequest, "format">} request
   * @param {Reply} reply
   * @param {boolean} isReplayed
   * @returns {TrackedCall[]}
   */
  #callsIn(request, reply, isReplayed) {
    const isInConversation = reply.messageId !== undefined;
    return callsIn(request, reply).map(({ id, sentId, name, args }) => ({
      id,
      sentId,
      name,
      nameAndArgs: nameAndArgsOf({ name, args }),
      replyId: reply.messageId,
      resultsDigest: reply.askedAt, // the stored name of that digest
      hasResult: isReplayed && isInConversation && !this.#idsLeftOpen.has(id),
    }));
  }

  /**
   * Adds a call, unless it is tracked already. It returns the object that is tracked.
   * @param {TrackedCall} call
   */
  #track(call) {
    const identity = canonicalJson([call.replyId, call.id, call.nameAndArgs]);
    const tracked = this.#calls.get(identity) ?? call;
    this.#calls.set(identity, tracked);
    return tracked;
  }

  /**
   * Returns the newest call of the conversation with this id.
   * @param {string} id
   */
  #newestWithId(id) {
    return [...this.#calls.values()].findLast((call) => call.id === id && !isSilentCall(call));
  }
}
