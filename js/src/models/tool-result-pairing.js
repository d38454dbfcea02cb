// A tool that is not durable has no step that stores its result. But the provider's library sends that result with its
// next request to the model. This file pairs the tool results in a request with their tool calls, and stores those that
// the conversation lacks. It does the same for a durable tool that could not tell which call it serves.
//
// Pairing by id is not enough, because providers repeat ids or give none, and libraries invent and drop them. A
// "silent" model call is one that stays out of the conversation. Its tool calls are paired too, but no results are
// stored.
import { asSent, shortIdOf } from "../conversation/call-ids.js";
import { resultEvent } from "../events.js";
import { canonicalJson } from "../json.js";
import { digest } from "../platform/digest.js";
import { perObject } from "../platform/per-object-cache.js";
import { escaped } from "../steps/scope.js";
import { warnOnce } from "../warnings.js";
import { callsIn } from "./reply-record.js";
import { conversationOf, earlierCallsOf } from "./calls-of-earlier-runs.js";
import { earlierReplies } from "./step-names.js";
import { formatNamed } from "./request-recognition.js";
import { contentOf, keyOf } from "./tool-results-in-requests.js";
/** @import { ModelRequest, Scope, Steps } from "../types.js" */
/** @import { Reply } from "./reply-record.js" */
/** @import { SentResult } from "./tool-results-in-requests.js" */

/**
 * @typedef {Object} PairableCall a call whose result a request can have
 * @property {string} id in the conversation
 * @property {string} [sentId] the id that the library knows
 * @property {string} name
 * @property {string} key its name and arguments, as canonical JSON
 * @property {string} [reply] the message id of its reply. It is missing for a silent reply, and empty for an earlier
 *   run
 * @property {string} [askedAt] the digest (see `resultsDigestOf`) of the request whose reply has this call. A request
 *   with the same digest is a retry, and cannot have the call's result
 * @property {import("./calls-of-earlier-runs.js").EarlierCall} [earlier] set for a call of an earlier run
 * @property {boolean} [hasResult] whether its result is stored, by an earlier host or from a request
 * @property {boolean} [isDelivered] whether the library has got it on this host
 * @property {boolean} [isPaired] whether a request has had its result
 * @typedef {{ position?: string, isSilent: boolean }} Sender the request that has a result. `position` is its digest
 */

/** Part of each text that a node puts into a history instead of a result. */
const placeholderResultText = "It may have taken effect all the same: check before making it again.";

/**
 * The names of all durable tools.
 * @type {Set<string>}
 */
export const durableNames = new Set();

/**
 * Returns a digest of the number of tool results in a request, and of the last one. It changes with each turn of an
 * agent loop.
 * @param {SentResult[]} results
 */
export const resultsDigestOf = async (results) =>
  results.length > 0 ? (await digest(canonicalJson([results.length, results.at(-1)?.result]))).slice(0, 8) : undefined;

/**
 * Returns the calls that meet a condition, or all calls if none meets it.
 * @param {PairableCall[]} calls
 * @param {(call: PairableCall) => boolean} isBetter
 */
const preferring = (calls, isBetter) => (calls.some(isBetter) ? calls.filter(isBetter) : calls);

/**
 * Returns the deduplication key under which the result of a call is stored, so that only one host stores it.
 * @param {PairableCall} [call]
 */
const resultKey = (call) => `result ${call?.reply} ${call?.id}`;

/**
 * Reports whether a call is from a silent reply, and so is not in the conversation.
 * @param {PairableCall} call
 */
const isSilentCall = (call) => call.reply === undefined;

/** Tracks the tool calls of one run, and pairs results with them. */
class ResultPairing {
  #steps;
  /** @type {Map<string, PairableCall>} */
  #calls = new Map();
  /** The ids of the calls that earlier hosts have left without a result. */
  #leftOpen;
  /** Whether `#addSkipped` has run. */
  #hasAddedSkipped = false;

  /** @param {Steps} steps that are ready */
  constructor(steps) {
    this.#steps = steps;
    /** The ids of the calls without a result. The log would take another call with such an id for the same one. */
    this.callsWithoutResult = steps.unansweredCalls ?? new Set(); // an older copy of this package lacks that set
    this.#leftOpen = new Set(this.callsWithoutResult);
    // Other code of the run gets the deduplication key of a call's result through this hook.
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
      if (isSilentCall(call)) continue;
      this.callsWithoutResult.add(call.id);
      // A new call can reuse the id of a finished one. Forget which scope ran the tool of that one.
      // `#add` has returned the same object, so the call is new.
      if (known === call) this.#steps.toolPlaces.delete(call.id);
    }
  }

  /**
   * Reports whether a request has given a call its result.
   * @param {string} id
   */
  hasResultFromRequest(id) {
    // `toolPlaces` has the calls whose durable tool has begun. Their results come from its step.
    return !this.#steps.toolPlaces.has(id) && this.#newest(id)?.hasResult === true;
  }

  /**
   * Stores those results of a request that the conversation lacks. It returns the ids of their calls.
   * @param {Scope} scope
   * @param {SentResult[]} results
   * @param {Sender} sender
   */
  async storeResults(scope, results, sender) {
    if (!this.#hasAddedSkipped && !scope.isReplaying) this.#addSkipped();
    await this.#addEarlier();
    // A request repeats the whole conversation. Only the results of its newest turn matter, and those of unpaired
    // calls.
    const openIds = new Set([...this.#calls.values()].filter(({ isPaired }) => !isPaired).map(({ sentId }) => sentId));
    const paired = [];
    for (const sent of results.filter(({ id, isNewest }) => isNewest || openIds.has(id))) {
      const call = this.#callOf(sent, (await shortIdOf(sent.id)) ?? sent.id, sender);
      // A silent request, such as that of a guardrail, can have an invented result for a call of the conversation.
      if (sender.isSilent && call?.reply !== undefined) continue;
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
      // A replayed call has its result already, unless it is silent or an earlier host has left it open.
      hasResult: isReplayed && reply !== undefined && !this.#leftOpen.has(id),
    }));
  }

  /**
   * Adds a call, unless it is known already. It returns the object that is tracked.
   * @param {PairableCall} call
   */
  #add(call) {
    const identity = canonicalJson([call.reply, call.id, call.key]);
    const known = this.#calls.get(identity) ?? call;
    this.#calls.set(identity, known);
    return known;
  }

  /**
   * Returns the newest call of the conversation with this id.
   * @param {string} id
   */
  #newest(id) {
    return [...this.#calls.values()].findLast((call) => call.id === id && !isSilentCall(call));
  }

  /** Adds the calls from the steps that this host has skipped. Only after the replay is it clear which these are. */
  #addSkipped() {
    this.#hasAddedSkipped = true;
    const calls = earlierReplies(this.#steps)
      .filter(({ background }) => !background || background.hasEnded)
      .flatMap((reply) => this.#callsIn({ format: formatNamed(reply.format) }, reply, true));
    const newest = new Map(calls.filter((call) => !isSilentCall(call)).map((call) => [call.id, call]));
    for (const call of calls) {
      // If a newer call has the same id, this call must have got its result: only then can an id be reused.
      const hasResult = call.hasResult || (!isSilentCall(call) && newest.get(call.id) !== call);
      this.#add({ ...call, hasResult, isPaired: hasResult });
    }
  }

  /**
   * Adds the open calls of earlier runs, if this run resumes an interrupt. Other runs send only placeholders for them.
   */
  async #addEarlier() {
    const calls = await earlierCallsOf(this.#steps);
    if (calls.length === 0 || ((await this.#steps.history()).resume ?? []).length === 0) return;
    for (const earlier of calls)
      this.#add({ id: earlier.id, name: earlier.name, key: keyOf(earlier), reply: "", earlier });
  }

  /**
   * Returns the call to which a result belongs. It returns undefined if that call is paired already, or if the result
   * fits the calls of several replies.
   * @param {SentResult} sent
   * @param {string | undefined} loggedId the result's id, shortened as the log stores it
   * @param {Sender} sender
   */
  #callOf({ id, call: sentCall, isNewest }, loggedId, { position, isSilent }) {
    const key = sentCall && keyOf(sentCall);
    const all = [...this.#calls.values()];
    // A call of an earlier run is known only by its id in the transcript, which can have a suffix that `asSent`
    // removes.
    const hasId = (/** @type {PairableCall} */ call) =>
      id !== undefined && (call.earlier ? [call.id, asSent(call.id)].includes(String(loggedId)) : call.sentId === id);
    // A result from an older turn of the request must match exactly one call by its id.
    if (!isNewest) {
      const [call, other] = all.filter((one) => hasId(one) && (key === undefined || key === one.key));
      return other || call?.isPaired ? undefined : call;
    }
    // A new result can also match by name and arguments, if an id is missing. Then narrow the candidates down.
    let calls = all.filter((call) => hasId(call) || (call.key === key && !(id && call.sentId)));
    calls = preferring(calls, hasId);
    calls = preferring(calls, (call) => call.key === key);
    // A silent request more likely has the result of a silent call, and any other request that of a visible call.
    calls = preferring(calls, (call) => isSilentCall(call) === isSilent);
    // A retry of the request whose reply has made a call cannot have that call's result.
    calls = calls.filter(({ isPaired, askedAt }) => !isPaired && askedAt !== position);
    // Prefer the calls that the library has got on this host to those from steps that this host has skipped.
    calls = preferring(calls, ({ isDelivered }) => isDelivered === true);
    return calls.every(({ reply }) => reply === calls[0].reply) ? calls[0] : undefined;
  }

  /**
   * Stores a result, unless its call gets one in another way. It reports whether the call's result is this one.
   * @param {PairableCall} call
   * @param {SentResult} sent
   */
  async #pair(call, { id: sentId, result }) {
    const { id, name, earlier } = call;
    const content = contentOf(result);
    // The call stays unpaired, so that a later request can still bring its real result.
    if (earlier && (await this.#isFromHistory([id, sentId], content))) return false;
    call.isPaired = true;
    // No result is stored if the call is not in the conversation, lacks its approval, or gets its result from a step.
    if (isSilentCall(call) || this.#hasOpenInterrupt(call) || this.#hasStep(call)) return false;

    // Store the result, unless the log has it already.
    const isDenied = earlier?.interruptState === "denied" || earlier?.interruptState === "cancelled";
    let metadata;
    if (isDenied) metadata = { denied: true };
    else if (result.failed) metadata = { failed: true };
    const events = call.hasResult ? [] : [{ ...resultEvent(id, "", metadata), content }];
    call.hasResult = true;
    const outcome = await this.#steps.storeOnce(resultKey(call), events);
    if (outcome === "too_large")
      warnOnce("the result of a tool is too large for the conversation, so its call has none");

    // Warn about a tool that is not durable. The tool of a denied call has not run at all.
    const needsNoWarning = isDenied || durableNames.has(name);
    if ((outcome === "stored" || outcome === "too_large") && !needsNoWarning) {
      warnOnce(
        `the tool ${name} is not durable. Outside a step, it runs again after a crash. Wrap it in durableTool or run.tool`,
      );
    }
    return true;
  }

  /**
   * Reports whether a result only comes from the history, and not from the tool. Until the tool of an earlier run's
   * call has run, the history has an old denial or a placeholder for it.
   * @param {Array<string | undefined>} ids
   * @param {unknown} content
   */
  async #isFromHistory(ids, content) {
    const known = (await conversationOf(this.#steps)).filter(
      ({ toolCallId }) => toolCallId && ids.includes(toolCallId),
    );
    return String(content).includes(placeholderResultText) || known.some((message) => message.content === content);
  }

  /**
   * Reports whether an interrupt about a call has no decision in this run. An earlier run can have raised it, or this
   * one (`asksAbout`).
   * @param {PairableCall} call
   */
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
    // A durable tool has begun for this call: in this run, in an unfinished earlier run, or after an approval.
    if (toolPlaces.has(id) || earlier?.hasBegun || (earlier && executions.has(id))) return true;
    // Or an earlier host has begun a step `tool:ID#N`, in any scope, and has not finished it.
    const isOpen = (/** @type {string} */ step) => `/${step}`.includes(`/tool:${escaped(id)}#`) && !past.recordOf(step);
    return !hasResult && past.records.some(({ begin }) => begin && isOpen(begin));
  }
}

/** Returns the pairing of a run. */
export const pairingOf = perObject((/** @type {Steps} */ steps) => new ResultPairing(steps));
