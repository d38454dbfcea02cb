// A new host finds the stored reply of a model call by the name of its step. A counter would not do as a name, because
// parallel calls come in no fixed order. One hash of the request would not do either, because a clock or a deploy can
// change the prompt. So the name has four digests of the request, from coarse to exact: `model:A:B:C:D`. They cover:
//
//   A. the last user message, and the number of tool results after it
//   B. the request without the words that have a digit, such as dates and ids
//   C. the request without its times
//   D. the whole request. The name leaves it out if it equals C
//
// stored-reply-matching.js uses them to find the stored reply for a request that has changed.
import { digest } from "../platform/digest.js";
import { formsOf } from "./request-normalization.js";
/** @import { ModelRequest } from "../types.js" */

/** @typedef {string[]} Digests the four digests of a request, from coarse to exact */

/** The values of `fitOf`: how much two requests have in common. */
export const fits = { none: 0, userMessage: 1, words: 2, allButTimes: 3, exact: 4 };

/**
 * @param {ModelRequest} request
 * @returns {Promise<Digests>}
 */
export function digestsOf({ format, url, body, text, streams }) {
  const { shape, timeless, whole } = formsOf(text);
  const exact = shortDigestWith([url.host], whole);
  return Promise.all([
    userMessageDigestOf({ format, body, streams }),
    shortDigestWith([url.pathname, body.model], shape),
    // Equal lengths mean that the request has no times. C then equals D, and is not computed again.
    timeless.length === whole.length ? exact : shortDigestWith([url.host], timeless),
    exact,
  ]);
}

/**
 * Returns the digest A.
 * @param {Pick<ModelRequest, "format" | "body" | "streams">} request
 */
export function userMessageDigestOf({ format, body, streams }) {
  const messagesAndResults = format.inputsOf(body).filter((input) => !("calls" in input));
  const userIndex = messagesAndResults.findLastIndex((input) => "asks" in input);
  const resultsAfter = messagesAndResults.length - 1 - userIndex;
  const continuedReplyId = body.previous_response_id ?? body.thread?.previous_message_id;
  return shortDigest(format.name, streams, messagesAndResults[userIndex], resultsAfter, continuedReplyId);
}

/** @param {Digests} digests */
export function stepNameOf(digests) {
  const [userMessage, shape, timeless, whole] = digests;
  const parts = timeless === whole ? [userMessage, shape, timeless] : digests;
  return ["model", ...parts].join(":");
}

/**
 * The inverse of `stepNameOf`.
 * @param {string} name
 * @returns {Digests}
 */
export function digestsInName(name) {
  const [, userMessage, shape, timeless, whole = timeless] = name.split(":");
  return [userMessage, shape, timeless, whole];
}

/**
 * Returns the number of equal digests, counted from the first.
 * @param {Digests} a
 * @param {Digests} b
 */
export function fitOf(a, b) {
  let equal = 0;
  while (equal < a.length && a[equal] === b[equal]) equal++;
  return equal;
}

/** @param {unknown[]} parts */
const shortDigest = async (...parts) => (await digest(JSON.stringify(parts))).slice(0, 8);

/**
 * Like `shortDigest`, with one more string that is escaped for JSON already. That saves escaping a long request again.
 * @param {unknown[]} parts
 * @param {string} form
 */
const shortDigestWith = async (parts, form) =>
  (await digest(`${JSON.stringify(parts).slice(0, -1)},"${form}"]`)).slice(0, 8);
