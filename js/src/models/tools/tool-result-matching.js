// A model replies with the tool call weather({"city":"Rome"}), and gives it the id "c1". The provider's library runs
// the tool, and sends "rain" for "c1" with its next request. This file finds the call to which such a result belongs.
//
// The id is not enough, because providers repeat ids or give none, and libraries invent and drop them. So the name and
// the arguments count, too.
import { withoutReuseSuffix } from "../../conversation/tool-call-ids.js";
import { nameAndArgsOf } from "./tool-results-in-requests.js";
/** @import { SentResult } from "./tool-results-in-requests.js" */

/**
 * @typedef {Object} TrackedCall a tool call whose result a request can have
 * @property {string} id its id in the conversation
 * @property {string} [sentId] its id in the library's requests, which can be another one
 * @property {string} name
 * @property {string} nameAndArgs as canonical JSON
 * @property {string} [replyId] the message id of the reply that has this call. See `isSilentCall`
 * @property {string} [resultsDigest] the hash of the tool results in the request whose reply has this call
 * @property {import("./earlier-tool-calls.js").EarlierCall} [earlier] set for a call of an earlier run
 * @property {boolean} [hasResult] whether its result is stored, by an earlier host or from a request
 * @property {boolean} [isDelivered] whether the library has got this call on this host
 * @property {boolean} [isPaired] whether the result of this call has been found in a request
 *
 * @typedef {Object} Sender describes the request that carries a result
 * @property {string} [resultsDigest] the hash of its tool results
 * @property {boolean} isSilent whether it stays out of the conversation, as the request of a guardrail does
 */

/**
 * Reports whether a call is from the reply to a silent request. Such a reply is no message of the conversation.
 * @param {TrackedCall} call
 */
export const isSilentCall = (call) => call.replyId === undefined;

/**
 * Returns the unpaired call to which a result belongs, or undefined if there is none or the choice is ambiguous.
 * @param {TrackedCall[]} calls
 * @param {SentResult} result
 * @param {string | undefined} loggedId the result's id, shortened as the log stores it
 * @param {Sender} sender
 */
export function findCallOfResult(calls, result, loggedId, sender) {
  // `result.call` is the request's own copy of the call, if it has one.
  const nameAndArgs = result.call && nameAndArgsOf(result.call);
  const hasSameArgs = (/** @type {TrackedCall} */ call) => call.nameAndArgs === nameAndArgs;
  const hasSameId = (/** @type {TrackedCall} */ call) => hasId(call, result.id, loggedId);

  // A request repeats the results of older turns. Such a result counts only if exactly one call fits in every way.
  if (!result.isNewest) {
    const matching = calls.filter((call) => hasSameId(call) && (result.call === undefined || hasSameArgs(call)));
    return matching.length === 1 && !matching[0].isPaired ? matching[0] : undefined;
  }

  // For a result of the newest turn, the name and the arguments can stand in for a missing id.
  const isIdMissing = (/** @type {TrackedCall} */ call) => !result.id || !call.sentId;
  let candidates = calls.filter((call) => hasSameId(call) || (hasSameArgs(call) && isIdMissing(call)));
  // Keep the best fits, with the strongest sign first.
  candidates = preferring(candidates, hasSameId);
  candidates = preferring(candidates, hasSameArgs);
  candidates = preferring(candidates, (call) => isSilentCall(call) === sender.isSilent);
  return chooseAmongEqualFits(candidates, sender);
}

/**
 * Chooses among calls that fit a result equally well, as when a model has asked twice for the weather in Rome.
 * @param {TrackedCall[]} calls
 * @param {Sender} sender
 */
function chooseAmongEqualFits(calls, sender) {
  const waiting = calls.filter((call) => !call.isPaired && !retriesRequestOf(call, sender));
  // The library can have run only the calls that it has got.
  const candidates = preferring(waiting, (call) => call.isDelivered === true);
  // Within one reply, the first call gets the result. Calls of different replies are ambiguous.
  const [first] = candidates;
  return candidates.every(({ replyId }) => replyId === first.replyId) ? first : undefined;
}

/**
 * @param {TrackedCall} call
 * @param {string | undefined} sentId
 * @param {string | undefined} loggedId
 */
function hasId(call, sentId, loggedId) {
  if (sentId === undefined) return false;
  if (!call.earlier) return call.sentId === sentId;
  // A call of an earlier run has only its id in the conversation, which can have a suffix.
  return [call.id, withoutReuseSuffix(call.id)].includes(String(loggedId));
}

/**
 * Reports whether a request repeats the one whose reply has made a call. It then cannot have that call's result.
 * @param {TrackedCall} call
 * @param {Sender} sender
 */
const retriesRequestOf = (call, sender) => call.resultsDigest === sender.resultsDigest;

/**
 * Returns the calls that meet a condition, or all calls if none meets it.
 * @param {TrackedCall[]} calls
 * @param {(call: TrackedCall) => boolean} isBetter
 */
const preferring = (calls, isBetter) => (calls.some(isBetter) ? calls.filter(isBetter) : calls);
