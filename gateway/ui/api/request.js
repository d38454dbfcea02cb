// Requests to the node that serves the web UI.
import { authorization } from "./credential.js";

/** The messages that the user sees for errors of the archive, by error code. */
const archiveMessages = new Map([
  [
    "archive_unavailable",
    "The events are in the archive, and the node cannot reach it at the moment. Try it again later.",
  ],
  [
    "archive_damaged",
    "The events are in the archive, and their file there is missing or changed. Tell the operator of the cluster.",
  ],
]);

/** An error of the API (RFC 9457), or a response that is not from the API. */
export class Problem extends Error {
  /**
   * @param {number} status
   * @param {{code?: string, detail?: string, title?: string, [field: string]: any} | null} body
   */
  constructor(status, body) {
    super(
      archiveMessages.get(body?.code ?? "") ??
        body?.detail ??
        body?.title ??
        `The node responded with status ${status}.`,
    );
    this.status = status;
    this.code = body?.code;
    this.body = body;
  }
}

/** A request has got no response. The outcome of a write is then unknown. */
export class NoResponse extends Error {
  /**
   * @param {boolean} isWrite
   * @param {unknown} cause
   */
  constructor(isWrite, cause) {
    const outcome = isWrite ? " It is not known whether your change was made." : "";
    super(`The node does not respond.${outcome}`, { cause });
  }
}

/**
 * Reports whether the same request can succeed later: the node is restarting, busy, or without a leader. An error that
 * is no Problem counts as a lost connection.
 * @param {unknown} error
 */
export const isTemporary = (error) =>
  !(error instanceof Problem) || (error.status >= 500 && error.code !== "archive_damaged") || error.status === 429;

/**
 * Reports whether a request failed because of the archive.
 * @param {unknown} error
 * @returns {error is Problem}
 */
export const isArchiveError = (error) => error instanceof Problem && archiveMessages.has(error.code ?? "");

/**
 * Reports whether a request for a thread or a branch can have failed because the credential covers only the run. A
 * credential for other threads gets "not found".
 * @param {unknown} error
 */
export const lacksThread = (error) => error instanceof Problem && [403, 404].includes(error.status);

/** By how many ms the node's clock is at least ahead of the browser's. */
let clockLeadMs = 0;

/** The present time in ms since 1970. It is that of the node if the browser's clock is slow. */
export const nodeTime = () => Date.now() + clockLeadMs;

/**
 * The requests that wait for the beginning of their response. The archive, statistics and downloads can be slow, so the
 * time does not show whether one of them is lost. `checkNode` ends them if the node is silent.
 * @type {Set<{stopper: AbortController, isWrite: boolean}>}
 */
const waiting = new Set();

/** A node waits 5 s for its leader before it refuses a check. So a node that has not responded after this is silent. */
const silentAfterMs = 7000;

/** A browser has six connections to a node. With a stream and this many slow reads, a check is not even sent. */
const readsThatBlock = 5;

/** Checks that the node responds, has all writes of its cluster, and still accepts the credential. */
export async function checkNode() {
  const timeout = AbortSignal.timeout(silentAfterMs);
  try {
    await get("/v1/access?consistency=linearizable", timeout);
  } catch (e) {
    if (!timeout.aborted) throw e;
    const reads = [...waiting].filter(({ isWrite }) => !isWrite);
    if (reads.length < readsThatBlock) for (const { stopper } of waiting) stopper.abort();
    throw new NoResponse(false, e);
  }
}

/**
 * Sends a request and returns a successful response.
 * @param {string} path
 * @param {RequestInit} [init]
 */
export async function send(path, init = {}) {
  const request = { stopper: new AbortController(), isWrite: (init.method ?? "GET") !== "GET" };
  waiting.add(request);
  let response;
  try {
    response = await fetch(path, {
      // After Back, a browser may answer from its cache without asking the node whether the credential is still valid.
      cache: authorization().authorization ? "no-store" : "default",
      ...init,
      headers: { accept: "application/json", ...authorization(), .../** @type {{}} */ (init.headers) },
      signal: AbortSignal.any([request.stopper.signal, ...(init.signal ? [init.signal] : [])]),
    });
  } catch (e) {
    throw new NoResponse(request.isWrite, e);
  } finally {
    waiting.delete(request);
  }
  clockLeadMs = Math.max(0, Date.parse(response.headers.get("date") ?? "") - Date.now()) || 0;
  if (response.ok) return response;
  let body = null;
  try {
    body = await response.json();
  } catch {
    /* a proxy response need not be JSON */
  }
  throw new Problem(response.status, body);
}

/** A proxy can lose one request while the node responds to all others. A read of JSON ends after this long. */
const maxReadMs = 120_000;

/** @param {AbortSignal} [signal] */
const withReadLimit = (signal) => AbortSignal.any([AbortSignal.timeout(maxReadMs), ...(signal ? [signal] : [])]);

/**
 * Returns JSON.
 * @param {string} path
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export const get = async (path, signal) => (await send(path, { signal: withReadLimit(signal) })).json();

/**
 * Returns JSON as it was sent, so that numbers keep all digits.
 * @param {string} path
 * @param {string} [accept]
 */
export const getText = async (path, accept = "application/json") =>
  (await send(path, { headers: { accept }, signal: withReadLimit() })).text();

/**
 * Returns parsed JSON, and keeps long numbers exact. JSON.parse would round 12345678901234567890. Such a number becomes
 * a JSON.rawJSON object if the browser has those, so that `JSON.stringify` prints the original digits.
 * @param {string} path
 * @returns {Promise<any>}
 */
export async function getExact(path) {
  const text = await getText(path);
  const { rawJSON } = /** @type {any} */ (JSON);
  /** @type {(name: string, value: unknown, context?: {source: string}) => unknown} */
  const keepDigits = (_, value, context) => {
    if (typeof value !== "number" || !context) return value;
    const losesDigits = String(value) !== context.source && context.source.length > 15;
    return losesDigits ? rawJSON(context.source) : value;
  };
  // A double holds 15 digits exactly. The reviver is slow, so it only runs if the text has a longer number.
  const needsReviver = rawJSON && /[\d.]{16}/.test(text);
  return JSON.parse(text, needsReviver ? keepDigits : undefined);
}

/**
 * @param {string} path
 * @param {string} body JSON
 * @param {string} [method]
 * @returns {Promise<any>}
 */
export const post = async (path, body, method = "POST") =>
  (await send(path, { method, headers: { "content-type": "application/json" }, body })).json();

/**
 * The request for the next page of a list, if there is one.
 * @param {string} path of any page
 * @param {string | undefined} cursor
 */
export function withCursor(path, cursor) {
  if (!cursor) return undefined;
  const url = new URL(path, location.origin);
  url.searchParams.set("cursor", cursor);
  return url.pathname + url.search;
}

/**
 * The path of a run in the API.
 * @param {string} id
 */
export const runPath = (id) => "/v1/runs/" + encodeURIComponent(id);

/**
 * The path of a thread in the API.
 * @param {string} id
 */
export const threadPath = (id) => "/v1/threads/" + encodeURIComponent(id);
