// A library sends the results of its tools with its next request to the model. This file pairs them with their calls,
// and stores those that no step has stored. That is the only way for a tool that is not durable, or cannot tell which
// call it serves, to get its result into the conversation.
import { asSent, shortIdOf } from "../conversation/call-ids.js";
import { resultEvent } from "../events.js";
import { canonicalJson } from "../json.js";
import { digest } from "../platform/digest.js";
import { perObject } from "../platform/per-object-cache.js";
import { escaped } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { callsIn } from "./reply-record.js";
import { conversationOf, earlierCallsOf } from "./pending-tool-calls.js";
import { earlierReplies } from "./step-names.js";
import { formatNamed } from "./request.js";
import { contentOf, keyOf } from "./tool-results.js";
/** @import { ModelRequest, Scope, Steps } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */
/** @import { SentResult } from "./tool-results.js" */

/**
 * @typedef {Object} PairableCall a call whose result a request can have
 * @property {string} id in the conversation
 * @property {string} [sentId]
 * @property {string} name
 * @property {string} key
 * @property {string} [reply] the same for all calls of one reply. It is missing if the reply is silent
 * @property {string} [askedAt] the position (see `positionOf`) of the request whose reply has this call. Another
 *   request
 *   at the same position cannot have its result
 * @property {import("./pending-tool-calls.js").EarlierCall} [earlier]
 * @property {boolean} [hasResult] from an earlier host or from a request
 * @property {boolean} [isDelivered] whether the library has got it on this host
 * @property {boolean} [isPaired] whether a request has had its result
 * @typedef {{ position?: string, isSilent: boolean }} Sender the request with a result
 */

/** Part of each text that a node puts into a history instead of a result. */
const placeholderResultText = "It may have taken effect all the same: check before making it again.";

/**
 * The names of all durable tools.
 * @type {Set<string>}
 */
export const durableNames = new Set();

/**
 * Returns a digest of how far a request with these results has come.
 * @param {SentResult[]} results
 */
export const positionOf = async (results) =>
  results.length > 0 ? (await digest(canonicalJson([results.length, results.at(-1)?.result]))).slice(0, 8) : undefined;

/**
 * Returns the better calls, or all if none is better.
 * @param {PairableCall[]} calls
 * @param {(call: PairableCall) => boolean} isBetter
 */
const preferring = (calls, isBetter) => (calls.some(isBetter) ? calls.filter(isBetter) : calls);

/**
 * Returns the key with which the result from a request is stored.
 * @param {PairableCall} [call]
 */
const resultKey = (call) => `result ${call?.reply} ${call?.id}`;

/** The calls of one run. */
class ResultPairing {
  #steps;
  /** @type {Map<string, PairableCall>} */
  #calls = new Map();
  /** The ids of the calls that earlier hosts have left without a result. */
  #leftOpen;
  #hasSkipped = false;

  /** @param {Steps} steps that are ready */
  constructor(steps) {
    this.#steps = steps;
    /** The ids of the calls without a result. The log would take another call with such an id for the same one. */
    this.callsWithoutResult = steps.unansweredCalls ?? new Set(); // the run can be from an older copy of this package
    this.#leftOpen = new Set(this.callsWithoutResult);
    steps.resultKeyOf = (id) => resultKey(this.#newest(id));
  }

  /**
   * Records the calls of a reply that the library gets.
   * @param {ModelRequest} request
   * @param {Reply} reply
   * @param {{ askedAt?: string, isReplayed: boolean }} origin
   */
  expect(request, reply, { askedAt, isReplayed }) {
    for (const call of this.#callsIn(request, reply, isReplayed)) {
      const known = this.#add(call);
      Object.assign(known, { askedAt, isDelivered: true });
      if (call.reply === undefined) continue;
      this.callsWithoutResult.add(call.id);
      if (known === call) this.#steps.toolPlaces.delete(call.id); // a call with a result can have had its id
    }
  }

  /**
   * Reports whether a request has given a call its result.
   * @param {string} id
   */
  hasResultFromRequest(id) {
    return !this.#steps.toolPlaces.has(id) && this.#newest(id)?.hasResult === true;
  }

  /**
   * Stores those results of a request that the conversation lacks. It returns the ids of their calls.
   * @param {Scope} scope
   * @param {SentResult[]} results
   * @param {Sender} sender
   */
  async storeResults(scope, results, sender) {
    if (!this.#hasSkipped && !scope.isReplaying) this.#addSkipped();
    await this.#addEarlier();
    const openIds = new Set([...this.#calls.values()].filter(({ isPaired }) => !isPaired).map(({ sentId }) => sentId));
    const paired = [];
    for (const sent of results.filter(({ id, isNewest }) => isNewest || openIds.has(id))) {
      const call = this.#callOf(sent, (await shortIdOf(sent.id)) ?? sent.id, sender);
      if (sender.isSilent && call?.reply !== undefined) continue; // a guard can check a call with a made-up result
      if (call && (await this.#pair(call, sent))) paired.push(call.id);
    }
    return paired;
  }

  /**
   * @param {Pick<ModelRequest, "format">} request
   * @param {Reply} record
   * @param {boolean} isReplayed
   * @returns {PairableCall[]}
   */
  #callsIn(request, record, isReplayed) {
    const { messageId: reply, askedAt } = record;
    return callsIn(request, record).map(({ id, sentId, name, args }) => ({
      id,
      sentId,
      name,
      key: keyOf({ name, args }),
      reply,
      askedAt,
      hasResult: isReplayed && reply !== undefined && !this.#leftOpen.has(id),
    }));
  }

  /**
   * Returns the call as it was first added.
   * @param {PairableCall} call
   */
  #add(call) {
    const identity = canonicalJson([call.reply, call.id, call.key]);
    const known = this.#calls.get(identity) ?? call;
    this.#calls.set(identity, known);
    return known;
  }

  /** @param {string} id */
  #newest(id) {
    return [...this.#calls.values()].findLast((call) => call.id === id && call.reply !== undefined);
  }

  /** Adds the calls from the steps that this host has skipped. During a replay, some still lie ahead. */
  #addSkipped() {
    this.#hasSkipped = true;
    const calls = earlierReplies(this.#steps)
      .filter(({ background }) => !background || background.hasEnded)
      .flatMap((reply) => this.#callsIn({ format: formatNamed(reply.format) }, reply, true));
    const newest = new Map(calls.filter(({ reply }) => reply !== undefined).map((call) => [call.id, call]));
    for (const call of calls) {
      // Only then can its id come again.
      const hasResult = call.hasResult || (call.reply !== undefined && newest.get(call.id) !== call);
      this.#add({ ...call, hasResult, isPaired: hasResult });
    }
  }

  /** Only a run with a decision continues the calls of earlier runs. Other runs send made-up results for them. */
  async #addEarlier() {
    const calls = await earlierCallsOf(this.#steps);
    if (calls.length === 0 || ((await this.#steps.history()).resume ?? []).length === 0) return;
    for (const earlier of calls)
      this.#add({ id: earlier.id, name: earlier.name, key: keyOf(earlier), reply: "", earlier });
  }

  /**
   * Returns the call of a result. It returns undefined if the result is old, or fits the calls of several replies. That
   * happens because providers repeat ids, or give none.
   * @param {SentResult} sent
   * @param {string | undefined} loggedId
   * @param {Sender} sender
   */
  #callOf({ id, call: sentCall, isNewest }, loggedId, { position, isSilent }) {
    const key = sentCall && keyOf(sentCall);
    const all = [...this.#calls.values()];
    const hasId = (/** @type {PairableCall} */ call) =>
      id !== undefined && (call.earlier ? [call.id, asSent(call.id)].includes(String(loggedId)) : call.sentId === id);
    if (!isNewest) {
      const [call, other] = all.filter((one) => hasId(one) && (key === undefined || key === one.key));
      return other || call?.isPaired ? undefined : call;
    }
    // Libraries invent and drop ids.
    let calls = all.filter((call) => hasId(call) || (call.key === key && !(id && call.sentId)));
    calls = preferring(calls, hasId);
    calls = preferring(calls, (call) => call.key === key);
    calls = preferring(calls, ({ reply }) => (reply === undefined) === isSilent);
    calls = calls.filter(({ isPaired, askedAt }) => !isPaired && askedAt !== position);
    calls = preferring(calls, ({ isDelivered }) => isDelivered === true);
    return calls.every(({ reply }) => reply === calls[0].reply) ? calls[0] : undefined;
  }

  /**
   * Stores the result from a request, unless the call gets it in another way. It reports whether the request gives it.
   * @param {PairableCall} call
   * @param {SentResult} sent
   */
  async #pair(call, { id: sentId, result }) {
    const { id, name, earlier } = call;
    const content = contentOf(result);
    if (earlier && (await this.#isFromHistory([id, sentId], content))) return false;
    call.isPaired = true;
    if (call.reply === undefined || this.#hasOpenInterrupt(call) || this.#hasStep(call)) return false;
    const isDenied = earlier?.interruptState === "denied" || earlier?.interruptState === "cancelled";
    let metadata;
    if (isDenied) metadata = { denied: true };
    else if (result.failed) metadata = { failed: true };
    const events = call.hasResult ? [] : [{ ...resultEvent(id, "", metadata), content }];
    call.hasResult = true;
    const outcome = await this.#steps.storeOnce(resultKey(call), events);
    if (outcome === "too_large")
      warnOnce("the result of a tool is too large for the conversation, so its call has none");
    const isDeclined = isDenied || durableNames.has(name);
    if ((outcome === "stored" || outcome === "too_large") && !isDeclined) {
      warnOnce(
        `the tool ${name} is not durable. Outside a step, it runs again after a crash. Wrap it in durableTool or run.tool`,
      );
    }
    return true;
  }

  /**
   * Until the tool of an earlier call has run, a history has an old denial or a made-up result for it.
   * @param {Array<string | undefined>} ids
   * @param {unknown} content
   */
  async #isFromHistory(ids, content) {
    const known = (await conversationOf(this.#steps)).filter(
      ({ toolCallId }) => toolCallId && ids.includes(toolCallId),
    );
    return String(content).includes(placeholderResultText) || known.some((message) => message.content === content);
  }

  /** @param {PairableCall} call */
  #hasOpenInterrupt({ id, sentId, earlier }) {
    return (
      ["pending", "expired", "closed"].includes(earlier?.interruptState ?? "") ||
      [id, sentId ?? id].some((one) => this.#steps.asksAbout(one))
    );
  }

  /**
   * Reports whether the step of a tool gives the result, on any host.
   * @param {PairableCall} call
   */
  #hasStep({ id, earlier, hasResult }) {
    const { toolPlaces, executions, past } = this.#steps;
    if (toolPlaces.has(id) || earlier?.hasBegun || (earlier && executions.has(id))) return true;
    const isOpen = (/** @type {string} */ step) => `/${step}`.includes(`/tool:${escaped(id)}#`) && !past.recordOf(step);
    return !hasResult && past.records.some(({ begin }) => begin && isOpen(begin));
  }
}

/** Returns the pairing of a run. */
export const pairingOf = perObject((/** @type {Steps} */ steps) => new ResultPairing(steps));
