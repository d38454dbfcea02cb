// With `background: true`, OpenAI first responds with "queued". The program then retrieves the response until it has
// ended. Each retrieval is a step. The first one that finds the end puts the reply into the conversation.
import { perObject } from "../platform/per-object-cache.js";
import { earlierReplies } from "./step-names.js";
import { addressOf } from "./request.js";
import { responses } from "./openai-responses.js";
/** @import { Json, ModelRequest, Steps } from "../types.js" */

/**
 * @typedef {{ id: string, model?: string, isSilent: boolean, hasEnded?: boolean }} Background a response that a run has
 *   asked for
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
 * Reports whether a retrieval becomes a step only if it finds the end. Each attempt of a step around it would otherwise
 * get the stored "in_progress" again.
 * @type {(scope: import("../types.js").Scope, request: ModelRequest) => boolean}
 */
export const isPlainPoll = ({ outer }, { retrieves, streams }) =>
  Boolean(outer && retrieves && !retrieves.hasEnded && !streams);

/**
 * Returns the request, if a call of `fetch` retrieves a response that this run has begun in the background.
 * @param {Steps} steps
 * @param {any} input
 * @param {RequestInit} [init]
 * @returns {ModelRequest | undefined}
 */
export function readRetrieval(steps, input, init) {
  const { url } = addressOf(input);
  const id = /\/responses\/([^/]+)\/?$/.exec(url?.pathname ?? "")?.[1];
  if (!url || !id || (init?.method ?? input.method ?? "GET").toUpperCase() !== "GET") return undefined;
  const retrieves = [
    ...earlierReplies(steps).map(({ background }) => background),
    ...backgroundsOf(steps).values(),
  ].findLast((one) => one && [one.id, encodeURIComponent(one.id)].includes(id));
  if (!retrieves) return undefined;
  backgroundsOf(steps).set(retrieves.id, retrieves);
  const { model } = retrieves;
  const streams = url.searchParams.get("stream") === "true";
  const headers = new Headers(init?.headers ?? input.headers);
  return {
    format: responses,
    url,
    body: { model, previous_response_id: id, background: true },
    model,
    text: id,
    streams,
    isList: false,
    headers,
    signal: init?.signal ?? input.signal,
    retrieves,
  };
}
