// A tool that is not durable has no step that stores its result. The result still gets into the conversation:
//
//   1. A model's reply has the tool call "c1". `expect` tracks that call.
//   2. The provider's library runs the tool, and sends "rain" for "c1" with its next request to the model.
//   3. `storeResults` *pairs* that result with the tracked call, and appends it unless an earlier host has done so.
//
// The same happens for a durable tool that could not tell which call it serves. A *silent* request, such as that of a
// guardrail, stays out of the conversation. So do the tool calls of its reply.
import { shortIdOf } from "../../conversation/tool-call-ids.js";
import { canonicalJson } from "../../json.js";
import { perObject } from "../../platform/per-object-cache.js";
import { earlierCallsOf } from "./earlier-tool-calls.js";
import { earlierReplies } from "../recorded-model-calls.js";
import { callsIn } from "../reply-record.js";
import { formatNamed } from "../request-recognition.js";
import { findCallOfResult, isSilentCall } from "./tool-result-matching.js";
import { resultKeyOf, storeResult } from "./tool-result-storing.js";
import { nameAndArgsOf } from "./tool-results-in-requests.js";
/** @import { Execution, ModelRequest, Scope } from "../../types.js" */
/** @import { Reply } from "../reply-record.js" */
/** @import { Sender, TrackedCall } from "./tool-result-matching.js" */
/** @import { SentResult } from "./tool-results-in-requests.js" */

/** The `replyId` of the calls of earlier runs. A missing one would make them silent. */
const replyOfEarlierRun = "";

/** Returns the pairing of a run. */
export const pairingOf = perObject((/** @type {Execution} */ execution) => new ResultPairing(execution));

class ResultPairing {
  #execution;
  /**
   * All tracked calls, also paired and silent ones, by their reply, id, name and arguments.
   * @type {Map<string, TrackedCall>}
   */
  #calls = new Map();
  #idsLeftWithoutResultByEarlierHosts;
  #hasTrackedSkippedSteps = false;
  /**
   * The exceptions of durable tools that have found no call. The next request can have them as results.
   * @type {Error[]}
   */
  unmatchedFailures = [];

  /** @param {Execution} execution that is ready */
  constructor(execution) {
    this.#execution = execution;
    /**
     * The ids of the calls that lack a result now. A new call must not get such an id, because the log would take both
     * calls for the same one.
     */
    this.callsWithoutResult = execution.unansweredCalls;
    this.#idsLeftWithoutResultByEarlierHosts = new Set(this.callsWithoutResult);
    // With this, the execution can tell whether `storeResults` has stored the result of a call.
    execution.resultKeyOf = (id) => resultKeyOf(this.#newestWithId(id));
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
      tracked.isDelivered = true;
      if (isSilentCall(call)) continue;
      this.callsWithoutResult.add(call.id);
      // A new call can reuse the id of a finished one.
      const isNew = tracked === call;
      if (isNew) this.#execution.toolPlaces.delete(call.id);
    }
  }

  /**
   * Stores those results of a request that the conversation lacks. It returns the ids of their calls.
   * @param {Scope} scope
   * @param {SentResult[]} results
   * @param {Sender} sender describes that request
   */
  async storeResults(scope, results, sender) {
    // Only after the replay is it clear which steps this host has skipped.
    if (!this.#hasTrackedSkippedSteps && !scope.isReplaying) this.#trackCallsOfSkippedSteps();
    await this.#trackCallsOfEarlierRuns();
    const pairedIds = [];
    const failures = sender.isSilent ? [] : this.unmatchedFailures.splice(0);
    for (const result of this.#possiblyNew(results)) {
      // The log has a short id in place of one that is too long.
      const loggedId = (await shortIdOf(result.id)) ?? result.id;
      const call = findCallOfResult([...this.#calls.values()], result, loggedId, sender);
      if (!call) continue;
      // A silent request can have an invented result for a call of the conversation.
      if (sender.isSilent && !isSilentCall(call)) continue;
      // `storeResult` also sets the call's `isPaired` and `hasResult`. It gives false if the call does not get this
      // result, as when the step of a durable tool stores one.
      if (await storeResult(this.#execution, call, result, failures)) pairedIds.push(call.id);
    }
    return pairedIds;
  }

  /**
   * Reports whether a request, and not the step of a durable tool, has given a call its result.
   * @param {string} id
   */
  hasResultFromRequest(id) {
    const hasToolStep = this.#execution.toolPlaces.has(id);
    return !hasToolStep && this.#newestWithId(id)?.hasResult === true;
  }

  /**
   * Reports whether a call of an earlier host had its result when this host began.
   * @param {string} id
   */
  hadResultAtStart(id) {
    return !this.#idsLeftWithoutResultByEarlierHosts.has(id);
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
   * Tracks the calls in the replies that earlier hosts have stored. If step 1 above was inside a finished step, this
   * host skips it, and `expect` never sees the call. A later request can still have its result.
   */
  #trackCallsOfSkippedSteps() {
    this.#hasTrackedSkippedSteps = true;
    this.#execution.awaitingRequests.addSkipped();
    const calls = earlierReplies(this.#execution)
      .filter(isComplete)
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
    const calls = await earlierCallsOf(this.#execution);
    if (calls.length === 0) return;
    const decisions = (await this.#execution.history()).resume ?? [];
    if (decisions.length === 0) return;
    for (const earlier of calls) {
      const { id, name } = earlier;
      this.#track({ id, name, nameAndArgs: nameAndArgsOf(earlier), replyId: replyOfEarlierRun, earlier });
    }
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
      hasResult: isReplayed && isInConversation && this.hadResultAtStart(id),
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

/**
 * OpenAI can compute a reply in the background. Such a reply counts only when it has ended.
 * @param {Reply} reply
 */
const isComplete = ({ background }) => !background || background.hasEnded;
