// A busy client sends its appends as the lines of one long request, which is much cheaper than a request for each.
// Some proxies buffer such a request. So a new stream first sends empty lines as probes, which the node echoes.
import { turn } from "../platform/timers.js";
import { lineGroups } from "../platform/text-streams.js";
/** @import { Appended } from "./append-batching.js" */
/** @import { HttpResponse, Upload } from "./nodejs-http.js" */

/** How long a new stream may need to pass its probe. Through a proxy that buffers requests, it never passes. */
const probeTimeoutMs = 2000;
/**
 * A stream passes if the round trip of a probe takes at most this much longer than a single append. HAProxy can hold
 * data back for 200 ms.
 */
const maxProbeDelayMs = 120;
/** How long a client opens no stream after one that was too slow. That may only have been due to load. */
const pauseAfterSlowMs = 5000;
/** How long a client opens no stream after one that got no response. */
const pauseAfterSilenceMs = 60_000;
/** A stream without appends ends after this time. */
const idleMs = 2000;
/** If an append has no response after this time, the stream counts as broken. */
const overdueMs = 5000;
const timeoutCheckMs = 500;

/**
 * One long request to POST /v1/append. It carries the appends of all runs of a client. Each gets its own response line.
 */
export class AppendStream {
  #nodes;
  #address;
  #stop = new AbortController();
  /** @type {Upload | undefined} */
  #request;
  /**
   * The appends without a response, the oldest first.
   * @type {Map<number, { at: number, settle: (result?: Appended) => void }>}
   */
  #pending = new Map();
  #nextId = 0;
  #unsent = "";
  #usedAt = performance.now();
  #singleMs;
  /**
   * When the last measured probe was sent. The first probe is not measured, because it also waits for the connection.
   * So this is -Infinity until the first echo, and that echo cannot pass.
   */
  #probedAt = -Infinity;
  /** Whether the stream has passed its probe. */
  #works = false;

  /**
   * @param {import("./nodes.js").Nodes} nodes
   * @param {() => number} singleMs returns how long an append takes now as a request of its own
   */
  constructor(nodes, singleMs) {
    this.#nodes = nodes;
    this.#singleMs = singleMs;
    this.#address = nodes.current;
    /** Resolves at the end, with the time for which the client should open no other stream. */
    this.ended = this.#run();
  }

  /** Whether the stream accepts appends. It no longer does when other requests have moved on to another node. */
  get usable() {
    return this.#works && !this.#stop.signal.aborted && this.#address === this.#nodes.current;
  }

  /**
   * Sends an append. It calls `settle` with the response, or with undefined if the stream does not confirm the append.
   * @param {string} fields the JSON fields of its line, without braces
   * @param {(result?: Appended) => void} settle
   */
  send(fields, settle) {
    // The socket keeps the process alive only while an append waits for its response.
    if (this.#pending.size === 0) this.#request?.socket?.ref();
    // All appends of one turn of the event loop share a write.
    if (this.#unsent === "") void turn().then(() => this.#write());
    const id = this.#nextId++;
    this.#unsent += `{"id":${id},${fields}}\n`;
    this.#usedAt = performance.now();
    this.#pending.set(id, { at: this.#usedAt, settle });
  }

  #write() {
    if (!this.#stop.signal.aborted) this.#request?.write(this.#unsent);
    this.#unsent = "";
  }

  /** Keeps the request open until the stream ends. It resolves with the value of `ended`. */
  async #run() {
    const timer = setInterval(() => this.#checkTimeouts(), timeoutCheckMs);
    /** @type {any} */ (timer).unref();
    const upload = (/** @type {Upload} */ request) => {
      this.#request?.destroy(); // there is an earlier request only if its credential had expired
      this.#request = request;
      request.once("socket", (socket) => socket.unref()); // only an append keeps the process alive
      request.write("\n"); // the first probe
    };
    const init = {
      method: "POST",
      headers: { "Content-Type": "application/x-ndjson" },
      upload,
      // No retries: if the stream fails, its appends are sent singly.
      once: true,
      signal: this.#stop.signal,
      repeat: () => false,
    };
    // `keep` ends the attempt's timeout, and keeps the request open until `#read` releases it.
    await this.#nodes
      .send("/v1/append", init, (response, attempt) => this.#read(response, attempt.keep()))
      .catch(() => {});
    clearInterval(timer);
    this.#stop.abort();
    this.#request?.destroy();
    for (const { settle } of this.#pending.values()) settle();
    // A stream that has worked can be replaced at once.
    if (this.#works) return 0;
    const hasResponded = this.#probedAt !== -Infinity;
    return hasResponded ? pauseAfterSlowMs : pauseAfterSilenceMs;
  }

  /**
   * @param {HttpResponse} response
   * @param {{ release(): void }} attempt
   */
  async #read({ body }, attempt) {
    try {
      for await (const lines of body ? lineGroups(body) : []) {
        for (const line of lines) {
          if (line === "") {
            if (!this.#works) this.#onProbeEcho();
            continue;
          }
          const result = JSON.parse(line);
          if (result.id === undefined) return; // the node stops, or the credential has expired
          // A line without `tail` is an error. The caller then retries the append as a request of its own.
          this.#pending.get(result.id)?.settle(result.tail === undefined ? undefined : result);
          if (this.#pending.delete(result.id) && this.#pending.size === 0) this.#request?.socket?.unref();
        }
      }
    } finally {
      attempt.release();
    }
  }

  /** Handles the echo of a probe. It sends the next probe unless the stream has passed. */
  #onProbeEcho() {
    const now = performance.now();
    this.#works = now - this.#probedAt < this.#singleMs() + maxProbeDelayMs;
    this.#probedAt = now;
    if (!this.#works) this.#request?.write("\n");
  }

  /** Ends a stream whose oldest append is overdue, that is idle, or that does not pass its probe in time. */
  #checkTimeouts() {
    const [oldest] = this.#pending.values();
    const unusedLimitMs = this.#works ? idleMs : probeTimeoutMs;
    const limitMs = oldest ? overdueMs : unusedLimitMs;
    if (performance.now() - (oldest?.at ?? this.#usedAt) > limitMs) this.#stop.abort();
  }
}
