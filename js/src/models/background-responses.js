// With `background: true`, OpenAI's Responses API does not return the reply, but an id and the status "queued". The
// program then polls `GET /responses/ID` until the reply is there. Such a poll is called a retrieval.
//
// This file recognises retrievals, so that the durable fetch can make steps of them, as it does of other model calls.
// The first retrieval that finds the finished reply puts it into the conversation.
import { perObject } from "../platform/per-object-cache.js";
import { earlierReplies } from "./recorded-model-calls.js";
import { addressOf } from "./request-recognition.js";
import { responses } from "./providers/openai-responses.js";
/** @import { Execution, Json, ModelRequest } from "../types.js" */

/**
 * @typedef {Object} Background a background response that this run has begun
 * @property {string} id
 * @property {string} [model]
 * @property {boolean} isSilent whether its reply stays out of the conversation
 * @property {boolean} [hasEnded] whether a retrieval has found the finished reply
 */

/** Returns the background responses of a run that this host knows, by their ids. */
export const backgroundsOf = perObject(() => /** @type {Map<string, Background>} */ (new Map()));

/**
 * Reports whether the body of a reply without a stream says that the response is still queued or in progress.
 * @type {(request: ModelRequest, body?: Json) => boolean}
 */
export const isUnfinished = (request, body) =>
  Boolean(request.body.background) && ["queued", "in_progress"].includes(body?.status);

/**
 * Reports whether a retrieval is a poll inside the function of another step. Such a poll is not stored while the
 * response is unfinished. Otherwise each retry of the outer step would get the stored "in_progress" again.
 * @type {(scope: import("../types.js").Scope, request: ModelRequest) => boolean}
 */
export const isPlainPoll = ({ outer }, { polledResponse, streams }) =>
  Boolean(outer && polledResponse && !polledResponse.hasEnded && !streams);

/**
 * Reads the arguments of `fetch` as a retrieval. It returns undefined unless they retrieve a background response that
 * this run has begun, on this host or an earlier one. It also adds that response to `backgroundsOf`.
 * @param {Execution} execution
 * @param {any} input
 * @param {RequestInit} [init]
 * @returns {ModelRequest | undefined}
 */
export function readRetrieval(execution, input, init) {
  const { url } = addressOf(input);
  const id = /\/responses\/([^/]+)\/?$/.exec(url?.pathname ?? "")?.[1];
  if (!url || !id) return undefined;
  const method = init?.method ?? input.method ?? "GET";
  if (method.toUpperCase() !== "GET") return undefined;
  const polledResponse = findBackground(execution, id);
  if (!polledResponse) return undefined;
  backgroundsOf(execution).set(polledResponse.id, polledResponse);
  const { model } = polledResponse;
  const streams = url.searchParams.get("stream") === "true";
  const headers = new Headers(init?.headers ?? input.headers);
  return {
    format: responses,
    url,
    // A GET has no body. This one stands in for it, so that the step gets a name like that of other model calls.
    body: { model, previous_response_id: id, background: true },
    model,
    text: id, // stands in for the text of the body
    streams,
    wantsJsonArray: false,
    headers,
    signal: init?.signal ?? input.signal,
    polledResponse,
  };
}

/**
 * Finds a response among those that earlier hosts have stored and those that this host has begun. The newest entry
 * counts, because a later one can have `hasEnded`.
 * @param {Execution} execution
 * @param {string} idInUrl it can be percent-encoded
 */
function findBackground(execution, idInUrl) {
  const ofEarlierHosts = earlierReplies(execution).map(({ background }) => background);
  return [...ofEarlierHosts, ...backgroundsOf(execution).values()].findLast(
    (background) => background && [background.id, encodeURIComponent(background.id)].includes(idInUrl),
  );
}
