// The transport of the package. All requests go through `Nodes.send`, which adds the credential, fails over between the
// nodes, and retries with backoff. A proxy can stand in front of the nodes, so it also tells proxy responses from those
// of runlog. A proxy response is one that a proxy has made itself, such as an error page, and ForeignAnswer is its
// error.
//
// A request consists of attempts, and each `Attempt` goes to one address. A poll is a request on which the node may be
// silent for long. The end of this file has helpers that build the paths of runs and threads.
import { RunlogError } from "../errors.js";
import { pause } from "../platform/timers.js";
import { onAbort } from "../platform/abort-signals.js";
import { traceHeader } from "../platform/tracing.js";
import { warnOnce } from "../warnings.js";
import { warnOfKeyInFrontend } from "./access.js";
import { ForeignAnswer, jsonOf, problemOf } from "./proxy-responses.js";
import { packageLevel } from "./levels.js";
import { NodeHttp, hasCustomDispatcher, isUnwrappedNodeFetch } from "./nodejs-http.js";
import { followRedirects, redirectKeepsRequests } from "./redirects.js";
import { resolveRejection } from "./rejections.js";
import { RequestSlots } from "./request-slots.js";
/** @import { HttpResponse } from "./nodejs-http.js" */

/**
 * @typedef {Object} Init the options of a request
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {string} [body]
 * @property {import("./nodejs-http.js").Request["upload"]} [upload] writes a body that stays open. It needs `canUpload`
 * @property {boolean} [web] the response must be a Response
 * @property {AbortSignal} [signal]
 * @property {number} [patienceMs] the timeout of all attempts together
 * @property {() => number} [extraMs] extends that timeout. It is called after each failure
 * @property {import("./rejections.js").LookUp<any>} [lookUp] finds the outcome if a proxy rejects the request
 * @property {boolean} [isUnknown] the caller has already made an attempt whose outcome is unknown
 * @property {boolean} [urgent] a lease or a cancel depends on the request, so it does not wait for a request slot
 * @property {boolean} [sendsClock] adds the time of each attempt, so that the node can convert a time in the body to
 *   its own clock
 * @property {boolean} [once] make only one attempt, because the caller retries the request in another form
 * @property {number} [attemptMs] how long one node may take to respond
 * @property {number} [heldMs] how long the node may hold a long poll. It is added to the default of `attemptMs`
 * @property {boolean} [polls] the node may be silent for long. So the request moves to another node when a different
 *   request gets no response from this one
 * @property {(failure: RunlogError) => boolean} [repeat] which errors of runlog are retried. The default is
 *   `isTransient`
 */

/** The statuses after which a request is retried, maybe at another node. */
const transientStatuses = new Set([408, 429, 500, 502, 503, 504]);

/** @param {RunlogError} failure */
export const isTransient = ({ status = 0 }) => transientStatuses.has(status);

/** A response that is silent for longer than this is dead. In a stream of events, nodes send something every 15 s. */
export const silentMs = 20_000;
/**
 * If runlog has never responded to a client, proxy responses with a lasting status (see `isLasting`) mean a wrong
 * address after this time. The deploy of a proxy takes less time.
 */
const wrongAddressMs = 3000;
/** No proxy limits bodies to less than this size. For a smaller body, 413 is a fault like any other. */
const smallBodyBytes = 4096;
/**
 * If a request gets only proxy responses for this long, while runlog serves other requests, a firewall is blocking its
 * body.
 */
export const blockedMs = 60_000;
/**
 * A single address can be a proxy, which may forward any request to a silent node. So the first attempts of a request
 * that is usually quick, or of a poll, get only this short timeout. It is more than nginx needs to notice such a node.
 */
const shortAttemptMs = 4000;
const shortAttempts = 2;
const quickRoutes = /^\/v1\/(access|append|runs|threads)\b/;

/**
 * Sends requests to the nodes of a cluster, one node after another, until one responds. A request may reach the cluster
 * several times, so callers send only idempotent requests.
 */
export class Nodes {
  #urls;
  /** The index of the address that gets the next request. */
  #currentIndex = 0;
  /** @type {typeof globalThis.fetch} */
  #fetch;
  /**
   * The node:http transport of each address, which is used instead of `fetch`. Only Node.js has it.
   * @type {NodeHttp[] | undefined}
   */
  #nodeHttp;
  #headers;
  #access;
  /** @type {Promise<string> | undefined} */
  #credential;
  #onRetry;
  /**
   * The attempts in progress.
   * @type {Set<Attempt>}
   */
  #attempts = new Set();
  #requestSlots = new RequestSlots();
  /** Whether runlog has ever responded. */
  #hasReachedRunlog = false;
  /**
   * The times of the first and the last success of the current series. A pause of half of `blockedMs` ends a series.
   */
  #successSeries = { since: 0, last: -Infinity };

  /**
   * @param {string | readonly string[]} urls
   * @param {Pick<import("../../index.js").Options, "fetch" | "headers" | "access" | "onRetry">} options
   */
  constructor(urls, { fetch: given, headers, access, onRetry } = {}) {
    const fetch = given ?? globalThis.fetch;
    this.#urls = (typeof urls === "string" ? [urls] : [...(urls ?? [])]).map(baseOf);
    if (this.#urls.length === 0) throw new TypeError("runlog: give the address of at least one node");
    this.#fetch = (...request) => fetch(...request); // browsers want to be called without `this`
    if (!given && isUnwrappedNodeFetch(fetch)) this.#nodeHttp = this.#urls.map((url) => new NodeHttp(url));
    this.#headers = headers;
    this.#access = access;
    this.#onRetry = onRetry;
  }

  /** Whether a request can stay open while its response is read. */
  get canUpload() {
    return this.#nodeHttp !== undefined && !hasCustomDispatcher();
  }

  /** The address that the next request goes to. */
  get current() {
    return this.#urls[this.#currentIndex];
  }

  /**
   * Sends a request and resolves with the JSON of the response. It throws a RunlogError if the request is rejected.
   * @param {string} path
   * @param {Init & { json?: unknown }} [init]
   * @returns {Promise<any>}
   */
  async json(path, { json, ...init } = {}) {
    if (json !== undefined) init.body = JSON.stringify(json);
    return this.send(path, init, async (response, attempt) =>
      jsonOf(response, await attempt.textOf(response), path, init.method),
    );
  }

  /**
   * Sends a request, and resolves with what `use` makes of the first successful response. If `use` fails, for instance
   * because the connection breaks, the request is retried. `use` must throw a ForeignAnswer for a proxy response.
   * @template T
   * @param {string} path
   * @param {Init} init
   * @param {(response: HttpResponse, attempt: Attempt) => T | Promise<T>} use
   * @returns {Promise<T>}
   */
  async send(path, init, use) {
    const { body, patienceMs = 60_000, attemptMs, heldMs = 0, repeat = isTransient, extraMs } = init;
    const { lookUp, once, polls, signal, headers, method, upload, web } = init;
    // `slots` limits how many short requests run at once. It is undefined for a request that must not wait.
    const bodySize = body?.length ?? 0;
    const slots = this.#requestSlots.slotsFor(path, init);
    let { isUnknown = false } = init;
    let deadline = Date.now() + patienceMs;
    let hasRenewedCredential = false;
    // See `shortAttemptMs`. A caller's own `attemptMs` always wins.
    const startsShort = attemptMs === undefined && (heldMs > 0 || (this.#urls.length === 1 && quickRoutes.test(path)));
    let shortAttemptsLeft = startsShort ? shortAttempts : 0;
    /**
     * The current series of proxy responses with a lasting status. Any other failure ends it.
     * @type {{ count: number, since: number } | undefined}
     */
    let proxyResponses;
    let failures = 0;
    for (;;) {
      signal?.throwIfAborted();
      // Wait for a request slot, and make one attempt.
      if (slots && !slots.take()) deadline = await slots.wait(deadline, signal);
      const at = this.#currentIndex;
      const timeoutMs = attemptMs ?? heldMs + transferTimeoutMs(bodySize, shortAttemptsLeft > 0);
      const attempt = new Attempt(signal, timeoutMs, at, polls);
      this.#attempts.add(attempt);
      const access = this.#getCredential();
      let failure;
      let isProxyResponse = false;
      let waitMs = 0;
      try {
        const given = typeof this.#headers === "function" ? await this.#headers() : this.#headers;
        const credential = await access;
        warnOfKeyInFrontend(credential);
        const trace = method === "POST" && path === "/v1/runs" ? traceHeader(given) : undefined;
        const clock = init.sendsClock && { "Runlog-Now": String(Date.now()) };
        const request = {
          method,
          body,
          upload,
          headers: {
            ...trace,
            ...clock,
            ...given,
            ...(credential && { Authorization: `Bearer ${credential}` }),
            ...headers,
          },
        };
        const response = await this.#exchange(at, path, request, attempt, web);
        waitMs = 1000 * Number(response.headers.get("Retry-After"));
        if (response.ok) {
          const result = await use(response, attempt);
          // Record the success. `#classifyProxyResponses` needs it to tell a wrong address from a firewall.
          if (!once) {
            this.#hasReachedRunlog = true;
            this.#successSeries = { since: Date.now() - this.#successSeriesMs, last: Date.now() };
          }
          return result;
        }
        failure = await problemOf(response);
        this.#hasReachedRunlog = true;
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof RunlogError) throw error;
        failure = unreachable(this.#urls[at], error);
        isProxyResponse = error instanceof ForeignAnswer;
        // The polls at this address would notice a dead node only late, so this failure moves them, too. Behind a
        // single address, they can be at other nodes. Then only a timeout moves them.
        // `attempt.late`: the attempt has timed out. `movedError`: another request has aborted it, to move it
        // elsewhere.
        const isTimeout = failure.status === 504 || attempt.late;
        const isConnectionFailure = !isProxyResponse && error !== movedError;
        if (isTimeout || (isConnectionFailure && this.#urls.length > 1)) this.#abortAttempts(at, ({ polls }) => polls);
      } finally {
        this.#attempts.delete(attempt);
        attempt.answered();
        slots?.release(failure);
      }

      // The attempt has failed. A credential from a function may have expired, so get a new one, but only once.
      if (failure.status === 401 && typeof this.#access === "function" && !hasRenewedCredential) {
        hasRenewedCredential = true;
        this.#forgetCredential(access);
        continue;
      }
      // A node has responded with an error that is not worth a retry.
      if (failure.code !== "unreachable" && !repeat(failure)) throw failure;
      // Another node may still have its copy of the run, but waiting does not help.
      if (failure.code === "archive_damaged" && failures + 1 >= this.#urls.length) throw failure;
      // From now on, this attempt may have been carried out, whatever later attempts say.
      isUnknown ||= hasUnknownOutcome(failure);

      // If a proxy has responded at every address with a lasting status, further retries may be useless.
      if (isProxyResponse && isLasting(failure)) {
        proxyResponses ??= { count: 0, since: Date.now() };
        proxyResponses.count++;
      } else {
        proxyResponses = undefined;
      }
      if (proxyResponses && proxyResponses.count >= this.#urls.length) {
        const rejection = this.#classifyProxyResponses(failure, Date.now() - proxyResponses.since, bodySize, polls);
        // A proxy rejects the request for good. An earlier attempt may still have succeeded, which `lookUp` finds out.
        if (rejection) return resolveRejection(rejection, isUnknown, lookUp);
      }

      // Retry at the next node, after a backoff.
      this.next(at);
      failures++;
      const wait = this.#backoff(failures, waitMs);
      // A short attempt that has timed out is retried even after the deadline.
      const wasShort = attempt.late && shortAttemptsLeft > 0;
      if (wasShort) shortAttemptsLeft--;
      if (!wasShort && Date.now() + wait > deadline + (extraMs?.() ?? 0)) throw failure;
      this.#onRetry?.(failure);
      if (once) throw failure;
      await pause(wait, signal);
    }
  }

  /**
   * Decides about a request that has got a proxy response from each address. It returns an error if a proxy rejects the
   * request permanently, and undefined if the request should be retried. It throws if the address is wrong.
   * @param {RunlogError} failure the last proxy response
   * @param {number} ms the time since the first one
   * @param {number} bytes of the request
   * @param {boolean | undefined} polls
   */
  #classifyProxyResponses(failure, ms, bytes, polls) {
    const { status = 0, problem, message } = failure;
    // The proxy says that the body is too large, and its size makes that plausible.
    if (status === 413 && bytes > smallBodyBytes)
      return new RunlogError("too_large", "a proxy rejected the request as too large", { problem });
    // A firewall blocks this body if runlog has served other requests all the while. See `blockedMs`.
    const hasContent = bytes > "{}".length;
    if (hasContent && !polls && Math.min(ms, this.#successSeriesMs) >= blockedMs) {
      return new RunlogError(
        "too_large",
        `a proxy keeps rejecting this request with the status ${status}, although it passes others on`,
        { problem },
      );
    }
    // The proxy may only be in a deploy. After that time, the address counts as wrong, unless it has worked before.
    if (ms < wrongAddressMs) return;
    if (!this.#hasReachedRunlog) throw failure;
    warnOnce(`${message}. The request is repeated.`, `a page with the status ${status}`);
  }

  /** How long the current series of successes has lasted. */
  get #successSeriesMs() {
    const now = Date.now();
    return now - this.#successSeries.last < blockedMs / 2 ? now - this.#successSeries.since : 0;
  }

  /**
   * Sends a cheap request to the current node. If it gets no response in time, all requests at that node are retried
   * elsewhere. A single address gets three probes, so that a proxy forwards one to each node. It reports whether all
   * probes were without a response.
   * @param {number} ms
   * @param {AbortSignal} [signal]
   */
  async probe(ms, signal) {
    const at = this.#currentIndex;
    const isSilent = () =>
      this.json("/v1/access", { signal, attemptMs: ms, patienceMs: 0, once: true, urgent: true }).then(
        () => false,
        // An error with a status is a response, even if it is only that of a proxy.
        (error) => !signal?.aborted && error.code === "unreachable" && error.status === undefined,
      );
    const probeCount = this.#urls.length > 1 ? 1 : 3;
    const silences = await Promise.all(Array.from({ length: probeCount }, isSilent));
    if (silences.includes(true)) this.#abortAttempts(at, () => true);
    return !silences.includes(false);
  }

  /**
   * Sends a request to one node, and follows the redirects that leave it unchanged.
   * @param {number} at the index of its address
   * @param {string} path
   * @param {import("./nodejs-http.js").Request} request
   * @param {Attempt} attempt
   * @param {boolean | undefined} web
   * @returns {Promise<HttpResponse>}
   */
  async #exchange(at, path, request, attempt, web) {
    attempt.throwIfAborted();
    const { method, headers, body } = request;
    const base = this.#urls[at];
    if (path.includes("%2F")) addPathHeader(headers, base, path);
    path = addClientLevel(headers, base, path);
    /**
     * @param {string} url
     * @param {"manual" | "follow"} redirect
     */
    const fetch = (url, redirect) =>
      this.#fetch(url, {
        ...(method && { method }),
        headers,
        body,
        redirect,
        signal: attempt.signal,
        cache: "no-store",
      });
    /** @type {HttpResponse & { type?: string }} */
    const response = await (this.#nodeHttp && this.canUpload && !web
      ? this.#nodeHttp[at].send(path, request, attempt)
      : fetch(base + path, "manual"));
    if (response.ok) return response;
    if (response.type !== "opaqueredirect") return followRedirects(response, base + path, request, fetch);
    // A browser hides the status and the target of a redirect.
    return (await redirectKeepsRequests(base, request, attempt.signal, this.#fetch))
      ? fetch(base + path, "follow")
      : response;
  }

  /**
   * Returns the credential. If `access` is a function, it is called again only when its last result is no longer valid.
   */
  #getCredential() {
    const access = this.#access;
    if (typeof access !== "function") return access;
    this.#credential ??= Promise.resolve().then(access);
    const credential = this.#credential;
    credential.catch(() => this.#forgetCredential(credential));
    return credential;
  }

  /** @param {unknown} credential */
  #forgetCredential(credential) {
    if (this.#credential === credential) this.#credential = undefined;
  }

  /**
   * Aborts some attempts at an address that does not respond, so that they are retried. Even behind the address of a
   * proxy, a retry can reach another node.
   * @param {number} at
   * @param {(attempt: Attempt) => boolean | undefined} shouldAbort
   */
  #abortAttempts(at, shouldAbort) {
    for (const attempt of this.#attempts) if (attempt.at === at && shouldAbort(attempt)) attempt.abort(movedError);
  }

  /** Makes the following requests go to another node, unless they have left this one already. */
  next(at = this.#currentIndex) {
    if (this.#currentIndex === at) this.#currentIndex = (at + 1) % this.#urls.length;
  }

  /**
   * Returns the pause before the next attempt. Each node is tried once without a pause. After that, the pauses grow to
   * two seconds, with jitter.
   * @param {number} failures
   * @param {number} retryAfterMs from the header Retry-After, or NaN. It counts only if there is no other address
   */
  #backoff(failures, retryAfterMs) {
    const rounds = failures - this.#urls.length;
    if (rounds < 0) return 0;
    const backoffMs = Math.min(2000, 50 * 2 ** rounds) * (0.5 + Math.random() / 2);
    return this.#urls.length === 1 ? Math.max(backoffMs, Math.min(retryAfterMs || 0, 5000)) : backoffMs;
  }
}

const movedError = new Error("another request has got no response");
const releasedError = new Error("the stream is no longer needed");

/** One request to one node. It ends when the caller's signal aborts, or when no response comes in time. */
class Attempt {
  /**
   * Only `fetch` needs one.
   * @type {AbortController | undefined}
   */
  #controller;
  /** @type {{ why: unknown } | undefined} */
  #aborted;
  /**
   * Ends the request.
   * @type {((why: unknown) => void) | undefined}
   */
  onAbort;
  /** Whether the response has not begun in time. */
  late = false;
  #timer;
  #stopListening;

  /**
   * @param {AbortSignal | undefined} caller
   * @param {number} ms
   * @param {number} at the index of its address
   * @param {boolean | undefined} polls
   */
  constructor(caller, ms, at, polls) {
    this.at = at;
    this.polls = polls;
    this.#timer = setTimeout(() => {
      this.late = true;
      this.abort(new Error(`no response within ${ms} ms`));
    }, ms);
    this.#stopListening = onAbort(caller, (why) => this.abort(why));
  }

  get signal() {
    this.throwIfAborted();
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  throwIfAborted() {
    if (this.#aborted) throw this.#aborted.why;
  }

  /** @param {unknown} why */
  abort(why) {
    this.#aborted ??= { why };
    this.#controller?.abort(why);
    this.onAbort?.(why);
  }

  /**
   * Reads a response, for as long as its bytes keep arriving.
   * @param {HttpResponse} response
   */
  async textOf(response) {
    // A program's own `fetch` can read the body, and replace `text`.
    const isUsed = "bodyUsed" in response && response.bodyUsed;
    const reader = isUsed ? undefined : response.body?.getReader?.();
    const chunks = [];
    for (;;) {
      clearTimeout(this.#timer);
      // Without a stream, no progress is visible. Then the timeout depends on the size, which is 4 MB if it is unknown.
      const ms = reader ? silentMs : transferTimeoutMs(Number(response.headers.get("Content-Length") ?? 4e6));
      this.#timer = setTimeout(() => this.abort(new Error(`the response has stalled for ${ms} ms`)), ms);
      if (!reader) return response.text(); // the `fetch` of React Native has no streams
      const { done, value } = await reader.read();
      if (value) chunks.push(value);
      if (done) return decodeAll(chunks);
    }
  }

  /** Keeps the attempt open after `send` has returned, for a stream. The caller then ends it with `release`. */
  keep() {
    clearTimeout(this.#timer);
    // `send` calls `answered` when it returns. That must not stop the listener of an attempt that stays open.
    this.answered = () => {};
    return this;
  }

  /** Ends an attempt that `keep` has kept open. */
  release() {
    this.#stopListening();
    this.abort(releasedError);
  }

  /** Stops the timeout and the listener, because `send` is done with this attempt. */
  answered() {
    clearTimeout(this.#timer);
    this.#stopListening();
  }
}

/**
 * Returns the timeout of a transfer whose progress is not visible. A large transfer must reach 64 kB/s.
 * @param {number} bytes
 */
const transferTimeoutMs = (bytes, isShort = false) => Math.round((isShort ? shortAttemptMs : 15_000) + bytes / 64);

/**
 * Returns the text of a body. Most bodies have one chunk, which Node.js can decode without a streaming decoder.
 * @param {Uint8Array[]} chunks
 */
function decodeAll(chunks) {
  const decoder = new TextDecoder();
  return chunks.map((chunk, at) => decoder.decode(chunk, { stream: at < chunks.length - 1 })).join("");
}

/**
 * Checks the address of a node, and returns it without a trailing slash.
 * @param {string} address
 */
function baseOf(address) {
  let url;
  try {
    url = new URL(address, globalThis.location?.href);
  } catch {
    throw new TypeError(
      `runlog: ${JSON.stringify(address)} is not the address of a node. An example is http://127.0.0.1:4437`,
    );
  }
  if (!/^https?:$/.test(url.protocol))
    throw new TypeError(`runlog: the address ${address} must begin with http:// or https://`);
  if (url.username || url.password)
    throw new TypeError("runlog: send the user name and password in `headers`, not in the address");
  return url.origin + url.pathname.replace(/\/+$/, "");
}

/**
 * Repeats the path in a header, because some proxies decode the "/" inside an id. A browser does this only if the
 * address has a path, which shows that it is a proxy. The header costs a browser a CORS preflight, and older nodes may
 * not allow it.
 * @param {Record<string, string>} headers
 * @param {string} base
 * @param {string} path
 */
function addPathHeader(headers, base, path) {
  const [route] = path.split("?", 1);
  if (route.includes("%2F") && (!globalThis.location || new URL(base).pathname !== "/")) headers["Runlog-Path"] = route;
}

/**
 * Adds the package's level to a request, and returns the request's path. A web page on another origin uses a query
 * parameter, because a header costs it a CORS preflight, and older nodes and proxies may not allow it.
 * @param {Record<string, string>} headers
 * @param {string} base
 * @param {string} path
 */
function addClientLevel(headers, base, path) {
  if (globalThis.location && new URL(base).origin !== globalThis.location.origin) {
    return `${path}${path.includes("?") ? "&" : "?"}clientLevel=${packageLevel}`;
  }
  headers["Runlog-Client-Level"] = String(packageLevel);
  return path;
}

/**
 * Reports whether the status of a proxy response suggests a lasting fault, such as a wrong address.
 * @param {RunlogError} failure
 */
const isLasting = (failure) => !isTransient(failure) && (failure.status ?? 0) < 500;

/**
 * Reports whether a failed request may have had its effect. Only a 4xx other than 408 rules that out.
 * @param {RunlogError} failure
 */
const hasUnknownOutcome = ({ status = 0 }) => status < 400 || status === 408 || status >= 500;

/**
 * Returns the error of an attempt that has got no response from runlog.
 * @param {string} url
 * @param {unknown} cause
 */
const unreachable = (url, cause) =>
  cause instanceof ForeignAnswer
    ? new RunlogError("unreachable", `the response of ${url} is not from a runlog node: ${cause.message}`, {
        problem: { status: cause.status },
      })
    : new RunlogError("unreachable", `${url} does not respond: ${reasonOf(cause)}`, { cause });

/** @param {any} error */
const reasonOf = (error) =>
  error?.cause?.message || error?.cause?.code || error?.message || error?.code || String(error);

/** @param {string} runId */
export const runPath = (runId, rest = "") => `/v1/runs/${encodeURIComponent(runId)}${rest}`;

/**
 * Returns the present state of a run.
 * @param {Nodes} nodes
 * @param {string} runId
 * @param {Init} [init]
 */
export const readRun = (nodes, runId, init) => nodes.json(runPath(runId, "?consistency=linearizable"), init);

/** @param {string} threadId */
export const threadPath = (threadId, rest = "") => `/v1/threads/${encodeURIComponent(threadId)}${rest}`;
