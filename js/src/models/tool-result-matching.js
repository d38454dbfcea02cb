// Finds the tool call to which a tool result in a request to a model belongs. The id is not enough, because providers
// repeat ids or give none, and libraries invent and drop them. So the name and the arguments count, too.
//
// A "silent" model call is one that stays out of the conversation. So do its tool calls. "The library" is the
// provider's SDK that sends the requests. A tool call can have two ids: `id` in the conversation, and `sentId`, which
// the library knows. `sent` is a result in a request, and `sent.id` the id of the call that the result names.
import { asSent } from "../conversation/tool-call-ids.js";
import { nameAndArgsOf } from "./tool-results-in-requests.js";
/** @import { SentResult } from "./tool-results-in-requests.js" */

/**
 * @typedef {Object} TrackedCall a tool call whose result a request can have
 * @property {string} id in the conversation
 * @property {string} [sentId] the id that the library knows
 * @property {string} name
 * @property {string} nameAndArgs as canonical JSON
 * @property {string} [replyId] the message id of the reply that has this call. It is missing if that reply is silent,
 *   and "" if it belongs to an earlier run
 * @property {string} [resultsDigest] the hash of the tool results in the request whose reply has this call
 * @property {import("./earlier-tool-calls.js").EarlierCall} [earlier] set for a call of an earlier run
 * @property {boolean} [hasResult] whether its result is stored, by an earlier host or from a request
 * @property {boolean} [isDelivered] whether the library has got this call on this host
 * @property {boolean} [isPaired] whether the result of this call has been found in a request
 *
 * @typedef {Object} Sender describes the request that carries a result
 * @property {string} [resultsDigest] the hash of its tool results
 * @property {boolean} isSilent
 *
 * @typedef {Object} Likeness compares a call to one result
 * @property {(call: TrackedCall) => boolean} hasSameId
 * @property {(call: TrackedCall) => boolean} hasSameArgs whether the name and the arguments are equal
 */

/**
 * Returns the call to which a result belongs. It returns undefined in three cases: no call fits, the call has got its
 * result already (`isPaired`), or it is ambiguous which call is meant.
 * @param {TrackedCall[]} calls
 * @param {SentResult} sent
 * @param {string | undefined} loggedId the result's id, shortened as the log stores it
 * @param {Sender} sender
 */
export function findCallOfResult(calls, sent, loggedId, sender) {
  const nameAndArgs = sent.call && nameAndArgsOf(sent.call);
  /** @type {Likeness} */
  const likeness = {
    hasSameId: (call) => hasId(call, sent.id, loggedId),
    hasSameArgs: (call) => call.nameAndArgs === nameAndArgs,
  };
  // A result `isNewest` if no reply of the model follows it in the request.
  return sent.isNewest
    ? findCallOfNewResult(calls, sent, likeness, sender)
    : findCallOfOldResult(calls, sent, likeness);
}

/**
 * A result from an older turn of the request must match exactly one call by its id.
 * @param {TrackedCall[]} calls
 * @param {SentResult} sent
 * @param {Likeness} likeness
 */
function findCallOfOldResult(calls, sent, { hasSameId, hasSameArgs }) {
  const matching = calls.filter((call) => hasSameId(call) && (sent.call === undefined || hasSameArgs(call)));
  return matching.length === 1 && !matching[0].isPaired ? matching[0] : undefined;
}

/**
 * A result from the newest turn can also match by name and arguments, if an id is missing.
 * @param {TrackedCall[]} calls
 * @param {SentResult} sent
 * @param {Likeness} likeness
 * @param {Sender} sender
 */
function findCallOfNewResult(calls, sent, { hasSameId, hasSameArgs }, sender) {
  const isIdMissing = (/** @type {TrackedCall} */ call) => !sent.id || !call.sentId;
  let candidates = calls.filter((call) => hasSameId(call) || (hasSameArgs(call) && isIdMissing(call)));
  // Narrow the candidates, with the strongest sign first. `preferring` never removes the last candidate.
  candidates = preferring(candidates, hasSameId);
  candidates = preferring(candidates, hasSameArgs);
  candidates = preferring(candidates, (call) => isSilentCall(call) === sender.isSilent);
  candidates = candidates.filter((call) => !call.isPaired && !retriesRequestOf(call, sender));
  // The library cannot have run the calls of a model step that this host has skipped.
  candidates = preferring(candidates, (call) => call.isDelivered === true);
  // Of equal calls in one reply, the first gets the result. Calls of different replies are ambiguous.
  const [first] = candidates;
  return candidates.every(({ replyId }) => replyId === first.replyId) ? first : undefined;
}

/** @param {TrackedCall} call */
export const isSilentCall = (call) => call.replyId === undefined;

/**
 * @param {TrackedCall} call
 * @param {string | undefined} sentId
 * @param {string | undefined} loggedId
 */
function hasId(call, sentId, loggedId) {
  if (sentId === undefined) return false;
  if (!call.earlier) return call.sentId === sentId;
  // A call of an earlier run is known only by its id in the transcript, which can have a suffix that `asSent` removes.
  return [call.id, asSent(call.id)].includes(String(loggedId));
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
