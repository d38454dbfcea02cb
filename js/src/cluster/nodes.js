// The transport of the package. All requests go through `Nodes.send`, which adds the credential, fails over between the
// nodes, and retries with backoff. The first requests of a client also wait there for the check of the cluster's level.
//
// For example, a client has the addresses A, B and C, and A dies. The first *attempt* of a request fails at A. The
// request is retried at B, and later requests begin there. A long poll at A would notice the failure only late, so it
// is aborted and retried, too.
//
// A proxy in front of the nodes can respond itself, for example with an error page. Reading such a *proxy response*
// throws a ProxyResponseError.
import { RunlogError } from "../errors.js";
import { pause } from "../platform/timers.js";
import { LevelCheck } from "./level-check.js";
import { ProxyResponseError, jsonOf, problemOf } from "./proxy-responses.js";
import { NodeChoice } from "./node-choice.js";
import { NodejsHttp, hasCustomDispatcher, isUnwrappedNodeFetch } from "./nodejs-http.js";
import { followRedirects, redirectKeepsRequests } from "./redirects.js";
import { resolveRejection } from "./proxy-rejected-writes.js";
import { RequestSlots } from "./request-slots.js";
import { hasUnknownOutcome, unreachable } from "./request-failures.js";
import { RequestAttempt } from "./request-attempt.js";
import { RetryPolicy } from "./retry-policy.js";
import { ProxyRejectionDetector } from "./proxy-rejection-detection.js";
import { buildRequest, addPathHeader, addClientLevel } from "./request-headers.js";
/** @import { HttpResponse } from "./nodejs-http.js" */

/**
 * @typedef {Object} Init the options of a request
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {string} [body]
 * @property {import("./nodejs-http.js").Request["upload"]} [upload] writes a body that stays open. It needs `canUpload`
 * @property {boolean} [web] the response must be a Response
 * @property {boolean} [withToken] adds the response's consistency token to its JSON, as the field `token`
 * @property {AbortSignal} [signal]
 * @property {number} [patienceMs] the timeout of all attempts together
 * @property {() => number} [extraMs] extends that timeout. It is called after each failure
 * @property {import("./proxy-rejected-writes.js").LookUp<any>} [lookUp] finds the outcome if a proxy rejects the
 *   request
 * @property {boolean} [isUnknown] the caller has already made an attempt whose outcome is unknown
 * @property {boolean} [urgent] a lease or a cancel depends on the request, so it does not wait for a request slot
 * @property {boolean} [sendsClock] adds the time of each attempt, so that the node can convert a time in the body to
 *   its own clock
 * @property {boolean} [isTail] the request follows events, so it does not move to the leader. Its path has a query
 * @property {boolean} [once] make only one attempt, because the caller retries the request in another form
 * @property {number} [attemptMs] how long one node may take to respond
 * @property {number} [heldMs] how long the node may hold a long poll. It is added to the default of `attemptMs`
 * @property {boolean} [polls] the node may be silent for long. So the request moves to another node when a different
 *   request gets no response from this one
 * @property {(failure: RunlogError) => boolean} [repeat] which errors of runlog are retried. The default is
 *   `isTransient`
 * @property {(failure: RunlogError) => void} [onRetry] is called before each retry
 * @property {boolean} [readsLevel] this is the request of the `LevelCheck`, for which all others wait
 */

const linearizable = "consistency=linearizable";

/** Aborts an attempt at a silent address, so that its request moves to another node. */
const silentNodeError = new Error("another request has got no response");

/** A request may reach the cluster several times, so callers send only idempotent requests. */
export class Nodes {
  #urls;
  #choice;
  /** @type {typeof globalThis.fetch} */
  #fetch;
  /**
   * The node:http transport of each address, which is used instead of `fetch`. Only Node.js has it.
   * @type {NodejsHttp[] | undefined}
   */
  #nodejsHttp;
  #headers;
  #access;
  /** @type {Promise<string> | undefined} */
  #credential;
  #onRetry;
  /**
   * The attempts in progress.
   * @type {Set<RequestAttempt>}
   */
  #attempts = new Set();
  #requestSlots = new RequestSlots();
  #proxyRejections = new ProxyRejectionDetector();
  levelCheck = new LevelCheck(this);

  /**
   * @param {string | readonly string[]} urls
   * @param {Pick<import("../../index.js").Options, "fetch" | "headers" | "access" | "onRetry">} options
   */
  constructor(urls, { fetch: customFetch, headers, access, onRetry } = {}) {
    const fetch = customFetch ?? globalThis.fetch;
    this.#urls = (typeof urls === "string" ? [urls] : [...(urls ?? [])]).map(baseOf);
    if (this.#urls.length === 0) throw new TypeError("runlog: give the address of at least one node");
    this.#choice = new NodeChoice(this.#urls);
    this.#fetch = (...request) => fetch(...request); // browsers want to be called without `this`
    if (!customFetch && isUnwrappedNodeFetch(fetch)) this.#nodejsHttp = this.#urls.map((url) => new NodejsHttp(url));
    this.#headers = headers;
    this.#access = access;
    this.#onRetry = onRetry;
  }

  /** Whether a request can stay open while its response is read. */
  get canUpload() {
    return this.#nodejsHttp !== undefined && !hasCustomDispatcher();
  }

  /** The address that the next request goes to. */
  get current() {
    return this.#urls[this.#choice.current];
  }

  /**
   * Sends a request and resolves with the JSON of the response. It throws a RunlogError if the request is rejected.
   * @param {string} path
   * @param {Init & { json?: unknown }} [init]
   * @returns {Promise<any>}
   */
  async json(path, { json, ...init } = {}) {
    if (json !== undefined) init.body = JSON.stringify(json);
    return this.send(path, init, async (response, attempt) => {
      const result = jsonOf(response, await attempt.textOf(response), path, init.method);
      return init.withToken ? { ...result, token: response.headers.get("Runlog-Token") ?? undefined } : result;
    });
  }

  /**
   * Sends a request, and resolves with what `use` makes of the first successful response. If `use` fails, for instance
   * because the connection breaks, the request is retried. `use` must throw a ProxyResponseError for a proxy response.
   * @template T
   * @param {string} path
   * @param {Init} init
   * @param {(response: HttpResponse, attempt: RequestAttempt) => T | Promise<T>} use
   * @returns {Promise<T>}
   */
  async send(path, init, use) {
    const { isTail, lookUp, once, polls, signal, web } = init;
    // Short requests need a slot, which limits how many of them a client sends at once.
    const slots = this.#requestSlots.slotsFor(path, init);
    const retries = new RetryPolicy(path, init, this.#urls.length);
    if (!this.levelCheck.hasPassed && !init.readsLevel) await this.levelCheck.wait(retries.deadline, signal);
    // This function returns an error if a proxy will never pass the request on, for example because it is too large.
    const findProxyRejection = this.#proxyRejections.watch(init, this.#urls.length);
    let { isUnknown = false } = init;
    let hasRenewedCredential = false;
    for (;;) {
      // Make one attempt. It returns the result, or sets `failure`.
      signal?.throwIfAborted();
      // The wait for a slot extends the deadline, as long as other requests get responses.
      if (slots && !slots.take()) retries.deadline = await slots.wait(retries.deadline, signal);
      const nodeIndex = isTail ? this.#choice.tails : this.#choice.current;
      const tailQuery = isTail && this.#choice.areTailsApart && !path.includes(linearizable) ? `&${linearizable}` : "";
      const attempt = new RequestAttempt(signal, retries.timeoutMs, nodeIndex, polls);
      this.#attempts.add(attempt);
      const credential = this.#getCredential();
      let failure;
      let isProxyResponse = false;
      let retryAfterMs = 0;
      try {
        const clientHeaders = typeof this.#headers === "function" ? await this.#headers() : this.#headers;
        const request = buildRequest(path, init, clientHeaders, await credential);
        const response = await this.#exchange(nodeIndex, path + tailQuery, request, attempt, web);
        retryAfterMs = 1000 * Number(response.headers.get("Retry-After"));
        if (response.ok) {
          this.#choice.followLeader(response.headers.get("Runlog-Leader"));
          const result = await use(response, attempt);
          // If other requests keep succeeding, a proxy that rejects one request is blocking its content.
          if (!once) this.#proxyRejections.onSuccess();
          return result;
        }
        failure = await problemOf(response);
        this.#proxyRejections.onResponse();
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof RunlogError) throw error;
        failure = unreachable(this.#urls[nodeIndex], error);
        isProxyResponse = error instanceof ProxyResponseError;
        // If the node seems dead, abort the polls at its address, which would notice that only late. A single address
        // can be a proxy, whose polls may be at other nodes. So there only a timeout aborts them.
        const isTimeout = failure.status === 504 || attempt.late;
        const isConnectionFailure = !isProxyResponse && error !== silentNodeError;
        if (isTimeout || (isConnectionFailure && this.#urls.length > 1))
          this.#abortAttempts(nodeIndex, ({ polls }) => polls);
      } finally {
        this.#attempts.delete(attempt);
        attempt.answered(); // stops its timeout
        slots?.release(failure);
      }

      // Decide whether to retry. A credential from a function may have expired, so it is renewed once.
      if (failure.status === 401 && typeof this.#access === "function" && !hasRenewedCredential) {
        hasRenewedCredential = true;
        this.#forgetCredential(credential);
        continue;
      }
      if (!retries.allows(failure)) throw failure;
      isUnknown ||= hasUnknownOutcome(failure);
      const rejection = findProxyRejection(failure, isProxyResponse);
      // This throws, unless `lookUp` finds that the cluster has carried the request out anyway.
      if (rejection) return resolveRejection(rejection, isUnknown, lookUp);

      // Move to the next node, and pause. `retries.next` throws if the time is over.
      this.next(nodeIndex);
      const pauseMs = retries.next(failure, attempt.late, retryAfterMs);
      this.#onRetry?.(failure);
      init.onRetry?.(failure);
      if (once) throw failure;
      await pause(pauseMs, signal);
    }
  }

  /**
   * Sends a cheap request to the current node. If it gets no response in time, all requests at that node are retried
   * elsewhere. A single address gets three probes, so that a proxy forwards one to each node. It reports whether all
   * probes were without a response.
   * @param {number} ms
   * @param {AbortSignal} [signal]
   */
  async probe(ms, signal) {
    const nodeIndex = this.#choice.current;
    const isSilent = () =>
      this.json("/v1/access", { signal, attemptMs: ms, patienceMs: 0, once: true, urgent: true }).then(
        () => false,
        // An error with a status is a response, even if it is only that of a proxy.
        (error) => !signal?.aborted && error.code === "unreachable" && error.status === undefined,
      );
    const probeCount = this.#urls.length > 1 ? 1 : 3;
    const silences = await Promise.all(Array.from({ length: probeCount }, isSilent));
    if (silences.includes(true)) this.#abortAttempts(nodeIndex, () => true);
    return !silences.includes(false);
  }

  /**
   * Sends a request to one node, and follows the redirects that leave it unchanged.
   * @param {number} nodeIndex the index of its address
   * @param {string} path
   * @param {import("./nodejs-http.js").Request} request
   * @param {RequestAttempt} attempt
   * @param {boolean | undefined} web
   * @returns {Promise<HttpResponse>}
   */
  async #exchange(nodeIndex, path, request, attempt, web) {
    attempt.throwIfAborted();
    const { method, headers, body } = request;
    const base = this.#urls[nodeIndex];
    // Some proxies decode a "/" inside an id, so a header repeats such a path.
    if (path.includes("%2F")) addPathHeader(headers, base, path);
    // Tell the node which version of the cluster's rules this package knows, in a header or in the query.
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
    const response = await (this.#nodejsHttp && this.canUpload && !web
      ? this.#nodejsHttp[nodeIndex].send(path, request, attempt)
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
   * @param {number} nodeIndex
   * @param {(attempt: RequestAttempt) => boolean | undefined} shouldAbort
   */
  #abortAttempts(nodeIndex, shouldAbort) {
    for (const attempt of this.#attempts)
      if (attempt.at === nodeIndex && shouldAbort(attempt)) attempt.abort(silentNodeError);
  }

  /**
   * Makes the following requests go to another node, unless they have left this one already.
   * @param {number} [nodeIndex] the default is the current node
   */
  next(nodeIndex) {
    this.#choice.leave(nodeIndex);
  }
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
