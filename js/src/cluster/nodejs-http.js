// Sends requests with node:http instead of `fetch`. In Node.js, `fetch` and web streams need several times as much CPU.
// It is used only if the program has neither replaced nor configured `fetch`.
import { perObject } from "../platform/per-object-cache.js";

/**
 * @typedef {Object} HttpResponse the part of a Response that this package uses
 * @property {boolean} ok
 * @property {number} status
 * @property {{ get(name: string): string | null }} headers
 * @property {() => Promise<string>} text
 * @property {import("../platform/text-streams.js").Bytes | null} body
 * @typedef {import("node:http").ClientRequest} Upload
 * @typedef {{ method?: string, headers: Record<string, string>, body?: string, upload?: (request: Upload) => void }}
 *   Request
 */

const runtime = /** @type {any} */ (globalThis);
/** Imports a module of Node.js in a way that bundlers do not see. */
const builtin = (/** @type {string} */ name) => runtime.process.getBuiltinModule(`node:${name}`);

/** An unused connection is closed after this time, as `fetch` does. Many proxies close it after 5 s. */
const idleMs = 4000;
/**
 * If a reader stops at the last event, the response gets this time to end by itself. Then the connection can be reused.
 */
const endMs = 200;
/** Above this many unread bytes, a response is paused. */
const highWaterBytes = 1 << 16;

/**
 * All clients of a process share their connections.
 * @type {Record<string, import("node:http").Agent>}
 */
const agents = {};

/**
 * Reports whether this is the `fetch` of Node.js, which no mock, tracer or framework has wrapped. Before
 * version 26, it reports false: `dispatcherKey` differs there, so requests would bypass the program's proxy.
 * @param {unknown} fetch
 */
export const isUnwrappedNodeFetch = (fetch) =>
  typeof fetch === "function" &&
  runtime.process?.getBuiltinModule !== undefined &&
  Number.parseInt(runtime.process.versions?.node) >= 26 &&
  Function.prototype.toString.call(fetch).includes("internal/deps/undici");

/** `fetch` in Node.js is the library undici. It keeps its "dispatcher", which sends the requests, under this key. */
const dispatcherKey = Symbol.for("undici.globalDispatcher.2");
const isDefaultDispatcherCached = perObject(isDefaultDispatcher);

/**
 * Reports whether the program has configured `fetch`: with `setGlobalDispatcher`, or with a proxy from the environment.
 */
export const hasCustomDispatcher = () =>
  runtime[dispatcherKey] !== undefined && !isDefaultDispatcherCached(runtime[dispatcherKey]);

/**
 * Reports whether a dispatcher is the default one that undici creates. If that is not certain, it reports false.
 * @param {any} dispatcher
 */
function isDefaultDispatcher(dispatcher) {
  if (
    builtin("util").types.isProxy(dispatcher) ||
    dispatcher.constructor?.name !== "Agent" ||
    Object.hasOwn(dispatcher, "dispatch")
  )
    return false;
  // undici keeps an Agent's settings under private symbols, so find them by their descriptions. The default Agent has
  // the default factory, and no option with a real value.
  const { options, factory } = Object.fromEntries(
    Object.getOwnPropertySymbols(dispatcher).map((key) => [key.description, dispatcher[key]]),
  );
  return (
    factory?.name === "defaultFactory" &&
    options !== undefined &&
    Object.values(options).every((value) => value === undefined || value === Infinity)
  );
}

/** Sends requests to one address. */
export class NodejsHttp {
  #module;
  #agent;
  #hostname;
  #port;
  #prefix;

  /** @param {string} base */
  constructor(base) {
    const url = new URL(base);
    const scheme = url.protocol.slice(0, -1);
    this.#module = /** @type {typeof import("node:http")} */ (builtin(scheme));
    agents[scheme] ??= new this.#module.Agent({ keepAlive: true, timeout: idleMs, maxFreeSockets: 1024 });
    this.#agent = agents[scheme];
    // A URL has an IPv6 address in brackets, and node:http wants it without them.
    this.#hostname = url.hostname.replace(/^\[|\]$/g, "");
    this.#port = url.port;
    this.#prefix = url.pathname.replace(/\/$/, "");
  }

  /**
   * Resolves when the headers of the response have arrived.
   * @param {string} path
   * @param {Request} request `upload` writes a body that stays open
   * @param {{ onAbort?: (why: any) => void }} attempt `send` sets its `onAbort` to a function that ends the request
   * @returns {Promise<HttpResponse>}
   */
  send(path, { method = "GET", headers, body, upload }, attempt) {
    return new Promise((resolve, reject) => {
      const requestHeaders = headersFor(method, headers, body);
      // Like `fetch`, encode the characters outside printable ASCII. A tenant in a stream's name can have some.
      const target = this.#prefix + path.replace(/[^!-~]+/g, encodeURIComponent);
      const request = this.#module.request({
        agent: this.#agent,
        hostname: this.#hostname,
        port: this.#port,
        method,
        path: target,
        headers: requestHeaders,
      });
      /**
       * Set when the headers have arrived. From then on, a failure goes to the reader of the body.
       * @type {Body | undefined}
       */
      let received;
      const fail = (/** @type {unknown} */ why) => {
        if (received) {
          received.fail(why);
        } else {
          reject(why);
          request.destroy();
        }
      };
      attempt.onAbort = fail;
      request.on("error", fail).on("response", (message) => {
        const { statusCode: status = 0 } = message;
        const stream = new Body(message);
        received = stream;
        const get = (/** @type {string} */ name) => message.headers[name.toLowerCase()]?.toString() ?? null;
        resolve({
          ok: status >= 200 && status < 300,
          status,
          headers: { get },
          text: () => stream.text(),
          body: { getReader: () => stream },
        });
      });
      if (upload) upload(request);
      else request.end(body);
    });
  }
}

/**
 * Returns the headers that `fetch` would send.
 * @param {string} method
 * @param {Record<string, string>} given
 * @param {string | undefined} body
 */
function headersFor(method, given, body) {
  /** @type {Record<string, string | number>} */
  const headers = { "User-Agent": "node" };
  if (method === "GET") headers["Accept-Encoding"] = "gzip";
  if (body !== undefined) {
    headers["Content-Type"] = "text/plain;charset=UTF-8";
    headers["Content-Length"] = runtime.Buffer.byteLength(body);
  }
  for (const [name, value] of Object.entries(given)) {
    if (name.toLowerCase() === "accept-encoding") continue; // Body decodes only gzip
    // `fetch` also accepts values of other types, and a key from a file with its line break.
    headers[name] = String(value).trim();
  }
  return headers;
}

/** Reads a response as the reader of a web stream does, with backpressure. */
class Body {
  #message;
  /** @type {import("node:stream").Readable} */
  #source;
  /** @type {Uint8Array[]} */
  #chunks = [];
  #bytes = 0;
  /** @type {{ failed: boolean, why?: unknown } | undefined} */
  #end;
  #wake = () => {};

  /** @param {import("node:http").IncomingMessage} message */
  constructor(message) {
    const fail = (/** @type {unknown} */ why) => this.fail(why);
    this.#message = message.on("error", fail);
    this.#source =
      message.headers["content-encoding"] === "gzip"
        ? message.pipe(builtin("zlib").createGunzip().on("error", fail))
        : message;
    this.#source
      .on("end", () => this.#finish({ failed: false }))
      .on("data", (chunk) => {
        if (this.#end) return;
        this.#chunks.push(chunk);
        this.#bytes += chunk.length;
        if (this.#bytes > highWaterBytes) this.#source.pause();
        this.#wake();
      });
  }

  /** @returns {Promise<{ done: boolean, value?: Uint8Array }>} */
  async read() {
    while (this.#chunks.length === 0 && !this.#end) {
      await new Promise((resolve) => {
        this.#wake = () => resolve(undefined);
      });
    }
    if (this.#end?.failed) throw this.#end.why;
    const chunks = this.#chunks.splice(0);
    this.#bytes = 0;
    this.#source.resume();
    return { done: chunks.length === 0, value: chunks.length > 1 ? runtime.Buffer.concat(chunks) : chunks[0] };
  }

  async text() {
    const chunks = [];
    for (;;) {
      const { done, value } = await this.read();
      if (done) break;
      chunks.push(value);
    }
    return /** @type {string} */ ((chunks.length === 1 ? chunks[0] : runtime.Buffer.concat(chunks)).toString());
  }

  /** Stops reading. It discards the rest, and closes the connection only if the response does not end soon. */
  async cancel() {
    if (!this.#finish({ failed: false })) return;
    this.#source.resume();
    if (this.#message.complete) return;
    const timer = setTimeout(() => this.#message.destroy(), endMs);
    this.#message.once("close", () => clearTimeout(timer));
  }

  /** @param {unknown} why */
  fail(why) {
    if (this.#finish({ failed: true, why })) this.#message.destroy();
  }

  /**
   * Records how the body has ended. It reports false if the body had ended before.
   * @param {{ failed: boolean, why?: unknown }} end
   */
  #finish(end) {
    if (this.#end) return false;
    this.#end = end;
    this.#wake();
    return true;
  }
}
