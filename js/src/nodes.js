import { warnOfKeyInPage } from "./access.js";
import { RunlogError, problemOf } from "./error.js";
import { NodeHttp, hasOwnDispatcher, isNodesFetch } from "./node-http.js";
import { pause } from "./pause.js";

/**
 * @typedef {Object} Init
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {string} [body]
 * @property {import("./node-http.js").Request["upload"]} [upload] writes a body that stays open. It needs `canUpload`
 * @property {boolean} [web] the answer must be a Response
 * @property {AbortSignal} [signal]
 * @property {number} [patienceMs] how long to try, over all nodes
 * @property {boolean} [once] make only one attempt, because the caller repeats the request in another form
 * @property {number} [attemptMs] how long one node may take to answer
 * @property {boolean} [polls] the node may be silent for long. So the request moves on when another one gets no answer from that node
 * @property {(failure: RunlogError) => boolean} [repeat] which rejections mean: ask again. The default is `isTransient`
 */

/** Answers that mean: ask again, maybe another node. */
const transient = new Set([408, 429, 500, 502, 503, 504]);

/** @param {RunlogError} failure */
export const isTransient = ({ status = 0 }) => transient.has(status);

/**
 * Nodes sends requests to the nodes of a cluster, one node after another, until one answers. A request may reach the
 * cluster several times, so callers send only what has the same effect when it is repeated.
 */
export class Nodes {
  /** @type {string[]} */
  #urls;
  #at = 0;
  /** @type {typeof globalThis.fetch} */
  #fetch;
  /** What is used in place of `fetch`, for each address. @type {NodeHttp[] | undefined} */
  #direct;
  /** @type {import("../index.js").Options["headers"]} */
  #headers;
  /** @type {import("../index.js").Options["access"]} */
  #access;
  /** @type {Promise<string> | undefined} */
  #credential;
  /** @type {((error: RunlogError) => void) | undefined} */
  #onRetry;
  /** The attempts that poll, with their nodes. @type {Map<Attempt, number>} */
  #polls = new Map();

  /**
   * @param {string | readonly string[]} urls
   * @param {Pick<import("../index.js").Options, "fetch" | "headers" | "access" | "onRetry">} options
   */
  constructor(urls, { fetch: given, headers, access, onRetry } = {}) {
    const fetch = given ?? globalThis.fetch;
    this.#urls = (typeof urls === "string" ? [urls] : [...urls]).map(baseOf);
    if (this.#urls.length === 0) throw new TypeError("runlog: give the address of at least one node");
    this.#fetch = (...request) => fetch(...request); // browsers want to be called without `this`
    if (!given && isNodesFetch(fetch)) this.#direct = this.#urls.map((url) => new NodeHttp(url));
    this.#headers = headers;
    this.#access = access;
    this.#onRetry = onRetry;
  }

  /** Whether a request can stay open while its answer is read. */
  get canUpload() {
    return this.#direct !== undefined && !hasOwnDispatcher();
  }

  /** The address that the next request goes to. */
  get current() {
    return this.#urls[this.#at];
  }

  /**
   * json sends a request and resolves with the JSON of the answer. It throws a RunlogError if the request is rejected.
   * @param {string} path
   * @param {Init & { json?: unknown }} [init]
   * @returns {Promise<any>}
   */
  async json(path, { json, ...init } = {}) {
    if (json !== undefined) init.body = JSON.stringify(json);
    return this.send(path, init, async (response, attempt) => {
      attempt.extend(timeFor(Number(response.headers.get("Content-Length") ?? 4e6)));
      const text = await response.text();
      return text && JSON.parse(text);
    });
  }

  /**
   * send resolves with what `use` makes of the first final answer. If `use` fails, for instance because the connection
   * breaks, the request is repeated.
   * @template T
   * @param {string} path
   * @param {Init} init
   * @param {(response: import("./node-http.js").Answer, attempt: Attempt) => T | Promise<T>} use
   * @returns {Promise<T>}
   */
  async send(path, { body, patienceMs = 60_000, attemptMs = timeFor(body?.length ?? 0), repeat = isTransient, once, polls, signal, headers, method, upload, web }, use) {
    const deadline = Date.now() + patienceMs;
    let renewed = false;
    for (let failures = 0; ; ) {
      signal?.throwIfAborted();
      const at = this.#at;
      const attempt = new Attempt(signal, attemptMs);
      if (polls) this.#polls.set(attempt, at);
      const access = this.#authorize();
      let failure;
      let waitMs = 0;
      try {
        const given = typeof this.#headers === "function" ? await this.#headers() : this.#headers;
        const credential = await access;
        warnOfKeyInPage(credential);
        const request = { method, body, upload, headers: { ...given, ...(credential && { Authorization: `Bearer ${credential}` }), ...headers } };
        const response = await this.#exchange(at, path, request, attempt, web);
        if (response.ok) return await use(response, attempt);
        failure = await problemOf(response);
        if (response.status === 401 && typeof this.#access === "function" && !renewed) {
          renewed = true;
          this.#forget(access);
          continue;
        }
        if (!repeat(failure)) throw failure;
        // Another node may still have its copy of the run, but waiting does not help.
        if (failure.code === "archive_damaged" && failures + 1 >= this.#urls.length) throw failure;
        waitMs = 1000 * Number(response.headers.get("Retry-After"));
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof RunlogError) throw error;
        failure = new RunlogError("unreachable", `${this.#urls[at]} does not answer: ${reasonOf(error)}`, { cause: error });
        if (error !== silent) this.#movePolls(at);
      } finally {
        this.#polls.delete(attempt);
        attempt.answered();
      }
      this.#leave(at);
      failures++;
      const wait = this.#backoff(failures, waitMs);
      if (Date.now() + wait > deadline) throw failure;
      this.#onRetry?.(failure);
      if (once) throw failure;
      await pause(wait, signal);
    }
  }

  /**
   * exchange sends a request to one node.
   * @param {number} at
   * @param {string} path
   * @param {import("./node-http.js").Request} request
   * @param {Attempt} attempt
   * @param {boolean | undefined} web
   * @returns {Promise<import("./node-http.js").Answer>}
   */
  async #exchange(at, path, request, attempt, web) {
    attempt.throwIfAborted();
    if (this.#direct && this.canUpload && !web) {
      const answer = await this.#direct[at].send(path, request, attempt);
      if (answer.status < 300 || answer.status >= 400 || answer.headers.get("Location") === null) return answer;
      void answer.body?.getReader().cancel();
      this.#direct = undefined; // a proxy redirects, and `fetch` knows the rules for that
    }
    const { method, headers, body } = request;
    return this.#fetch(this.#urls[at] + path, { ...(method && { method }), headers, body, signal: attempt.signal, cache: "no-store" });
  }

  /** authorize returns the credential. A function is asked for a new one only when the last one is no longer valid. */
  #authorize() {
    const access = this.#access;
    if (typeof access !== "function") return access;
    const credential = (this.#credential ??= Promise.resolve().then(access));
    credential.catch(() => this.#forget(credential));
    return credential;
  }

  /** @param {unknown} credential */
  #forget(credential) {
    if (this.#credential === credential) this.#credential = undefined;
  }

  /** movePolls ends the attempts that poll at a node that does not answer. @param {number} at */
  #movePolls(at) {
    if (this.#urls.length > 1) for (const [attempt, node] of this.#polls) if (node === at) attempt.abort(silent);
  }

  /** next makes the following requests go to another node. */
  next() {
    this.#leave(this.#at);
  }

  /** @param {number} at */
  #leave(at) {
    if (this.#at === at) this.#at = (at + 1) % this.#urls.length;
  }

  /**
   * The other nodes are asked at once. After that, the pauses grow to two seconds.
   * @param {number} failures
   * @param {number} asked what the node asked for
   */
  #backoff(failures, asked) {
    const rounds = failures - this.#urls.length;
    if (rounds < 0) return 0;
    const grown = Math.min(2000, 50 * 2 ** rounds) * (0.5 + Math.random() / 2);
    return this.#urls.length === 1 ? Math.max(grown, Math.min(asked || 0, 5000)) : grown;
  }
}

const silent = new Error("another request has got no answer");
const unneeded = new Error("the stream is no longer needed");

/** Attempt is one request to one node. It ends when the caller's signal aborts, or when no answer comes in time. */
class Attempt {
  /** Only `fetch` needs one. @type {AbortController | undefined} */
  #controller;
  /** @type {{ why: unknown } | undefined} */
  #aborted;
  /** Ends the request. @type {((why: unknown) => void) | undefined} */
  onAbort;
  #caller;
  #timer;
  #stop = () => this.abort(this.#caller?.reason);

  /**
   * @param {AbortSignal | undefined} caller
   * @param {number} ms
   */
  constructor(caller, ms) {
    this.#caller = caller;
    this.#timer = setTimeout(() => this.abort(new Error(`no answer within ${ms} ms`)), ms);
    caller?.addEventListener("abort", this.#stop, { once: true });
  }

  get signal() {
    this.throwIfAborted();
    return (this.#controller ??= new AbortController()).signal;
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
   * extend gives the node more time.
   * @param {number} ms
   */
  extend(ms) {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.abort(new Error(`the answer was not complete within ${ms} ms`)), ms);
  }

  /** keep lets a stream go on after `send` has returned. The caller then ends it with `abort`. */
  keep() {
    clearTimeout(this.#timer);
    this.answered = () => {};
    return this;
  }

  /** release frees what a kept attempt uses. */
  release() {
    this.#caller?.removeEventListener("abort", this.#stop);
    this.abort(unneeded);
  }

  answered() {
    clearTimeout(this.#timer);
    this.#caller?.removeEventListener("abort", this.#stop);
  }
}

/**
 * timeFor returns how long a request or an answer may take. 64 kB/s are enough for large ones.
 * @param {number} bytes
 */
const timeFor = (bytes) => Math.round(15_000 + bytes / 64);

/** @param {string} address */
function baseOf(address) {
  let url;
  try {
    url = new URL(address, globalThis.location?.href);
  } catch {
    throw new TypeError(`runlog: ${JSON.stringify(address)} is not the address of a node. An example is http://127.0.0.1:4437`);
  }
  if (!/^https?:$/.test(url.protocol)) throw new TypeError(`runlog: the address ${address} must begin with http:// or https://`);
  if (url.username || url.password) throw new TypeError("runlog: send the user name and password in `headers`, not in the address");
  return url.origin + url.pathname.replace(/\/+$/, "");
}

/** @param {any} error */
const reasonOf = (error) => error?.cause?.message || error?.cause?.code || error?.message || error?.code || String(error);

/** @param {string} runId */
export const runPath = (runId, rest = "") => `/v1/runs/${encodeURIComponent(runId)}${rest}`;

/** @param {string} threadId */
export const threadPath = (threadId, rest = "") => `/v1/threads/${encodeURIComponent(threadId)}${rest}`;
