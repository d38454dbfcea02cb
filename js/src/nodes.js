import { RunlogError, problemOf } from "./error.js";
import { pause } from "./pause.js";

/**
 * @typedef {Object} Init
 * @property {string} [method]
 * @property {Record<string, string>} [headers]
 * @property {string} [body]
 * @property {AbortSignal} [signal]
 * @property {number} [patienceMs] how long to try, over all nodes
 * @property {boolean} [once] make only one attempt, because the caller repeats the request in another form
 * @property {number} [attemptMs] how long one node may take to answer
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
  /** @type {import("../index.js").Options["headers"]} */
  #headers;
  /** @type {import("../index.js").Options["access"]} */
  #access;
  /** @type {Promise<string> | undefined} */
  #credential;
  /** @type {((error: RunlogError) => void) | undefined} */
  #onRetry;

  /**
   * @param {string | readonly string[]} urls
   * @param {Pick<import("../index.js").Options, "fetch" | "headers" | "access" | "onRetry">} options
   */
  constructor(urls, { fetch = globalThis.fetch, headers, access, onRetry } = {}) {
    this.#urls = (typeof urls === "string" ? [urls] : [...urls]).map(baseOf);
    if (this.#urls.length === 0) throw new TypeError("runlog: give the address of at least one node");
    this.#fetch = (...request) => fetch(...request); // browsers want to be called without `this`
    this.#headers = headers;
    this.#access = access;
    this.#onRetry = onRetry;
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
   * @param {(response: Response, attempt: Attempt) => T | Promise<T>} use
   * @returns {Promise<T>}
   */
  async send(path, { body, patienceMs = 60_000, attemptMs = timeFor(body?.length ?? 0), repeat = isTransient, once, signal, headers, ...init }, use) {
    const deadline = Date.now() + patienceMs;
    let renewed = false;
    for (let failures = 0; ; ) {
      signal?.throwIfAborted();
      const at = this.#at;
      const attempt = new Attempt(signal, attemptMs);
      const access = this.#authorize();
      let failure;
      let waitMs = 0;
      try {
        const given = typeof this.#headers === "function" ? await this.#headers() : this.#headers;
        const credential = await access;
        const response = await this.#fetch(this.#urls[at] + path, {
          ...init, body, headers: { ...given, ...(credential && { Authorization: `Bearer ${credential}` }), ...headers }, signal: attempt.signal, cache: "no-store",
        });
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
      } finally {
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

/** Attempt is one request to one node. It ends when the caller's signal aborts, or when no answer comes in time. */
class Attempt {
  #controller = new AbortController();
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
    return this.#controller.signal;
  }

  /** @param {unknown} why */
  abort(why) {
    this.#controller.abort(why);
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
    this.abort(new Error("the stream is no longer needed"));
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
const reasonOf = (error) => error?.cause?.message || error?.cause?.code || error?.message || String(error);

/** @param {string} runId */
export const runPath = (runId, rest = "") => `/v1/runs/${encodeURIComponent(runId)}${rest}`;

/** @param {string} threadId */
export const threadPath = (threadId, rest = "") => `/v1/threads/${encodeURIComponent(threadId)}${rest}`;
