import { turn } from "../platform/timers.js";
import { lineGroups } from "./line-reader.js";
/** @import { Appended } from "./append-batching.js" */
/** @import { Answer, Upload } from "./nodejs-http.js" */

/** How long a new stream may need to show that it works. A proxy that holds requests back never shows it. */
const probeMs = 2000;
/**
 * A stream works if an empty line comes back at most this much later than a single append. HAProxy can hold data back
 * for 200 ms.
 */
const delayMs = 120;
/**
 * For how long a client opens no stream after one that was too slow, and after one that got no answer. The first may be
 * due to load.
 */
const afterDelayMs = 5000;
const afterRejectionMs = 60_000;
/** A stream without appends ends after this time. */
const idleMs = 2000;
/** If an append has no answer after this time, the stream counts as broken. */
const overdueMs = 5000;

/** One long request to POST /v1/append. It carries the appends of all runs of a client, and answers each at once. */
export class AppendStream {
  #nodes;
  #address;
  #stop = new AbortController();
  /** @type {Upload | undefined} */
  #request;
  /**
   * The appends without an answer, the oldest first.
   * @type {Map<number, { at: number, settle: (answer?: Appended) => void }>}
   */
  #open = new Map();
  #count = 0;
  #unsent = "";
  #usedAt = performance.now();
  #singleMs;
  /** When the last empty line was sent. The first one waits for the connection, and does not count. */
  #probedAt = -Infinity;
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

  /** Whether the stream takes appends. It does not after other requests have left its node. */
  get usable() {
    return this.#works && !this.#stop.signal.aborted && this.#address === this.#nodes.current;
  }

  /**
   * Calls `settle` with the answer to an append, or with nothing if the stream does not confirm it.
   * @param {string} members of its line
   * @param {(answer?: Appended) => void} settle
   */
  send(members, settle) {
    if (this.#open.size === 0) this.#request?.socket?.ref();
    if (this.#unsent === "") void turn().then(() => this.#write());
    const id = this.#count++;
    this.#unsent += `{"id":${id},${members}}\n`;
    this.#open.set(id, { at: (this.#usedAt = performance.now()), settle });
  }

  #write() {
    if (!this.#stop.signal.aborted) this.#request?.write(this.#unsent);
    this.#unsent = "";
  }

  async #run() {
    const timer = setInterval(() => this.#check(), 500);
    /** @type {any} */ (timer).unref();
    const upload = (/** @type {Upload} */ request) => {
      this.#request?.destroy(); // its credential had expired
      (this.#request = request).once("socket", (socket) => socket.unref()); // only an append keeps the process alive
      request.write("\n"); // the node answers with an empty line
    };
    const init = {
      method: "POST",
      headers: { "Content-Type": "application/x-ndjson" },
      upload,
      once: true,
      signal: this.#stop.signal,
      repeat: () => false,
    };
    await this.#nodes
      .send("/v1/append", init, (response, attempt) => this.#read(response, attempt.keep()))
      .catch(() => {});
    clearInterval(timer);
    this.#stop.abort();
    this.#request?.destroy();
    for (const { settle } of this.#open.values()) settle();
    return this.#works ? 0 : this.#probedAt === -Infinity ? afterRejectionMs : afterDelayMs;
  }

  /**
   * @param {Answer} response
   * @param {{ release(): void }} attempt
   */
  async #read({ body }, attempt) {
    try {
      for await (const lines of body ? lineGroups(body) : []) {
        for (const line of lines) {
          if (line === "" && !this.#works) this.#probed();
          if (line === "") continue;
          const answer = JSON.parse(line);
          if (answer.id === undefined) return; // the node stops, or the credential has expired
          this.#open.get(answer.id)?.settle(answer.tail === undefined ? undefined : answer);
          if (this.#open.delete(answer.id) && this.#open.size === 0) this.#request?.socket?.unref();
        }
      }
    } finally {
      attempt.release();
    }
  }

  /** Notes the answer to an empty line, and sends the next one unless the stream has passed. */
  #probed() {
    const now = performance.now();
    this.#works = now - this.#probedAt < this.#singleMs() + delayMs;
    this.#probedAt = now;
    if (!this.#works) this.#request?.write("\n");
  }

  #check() {
    const [oldest] = this.#open.values();
    const limitMs = oldest ? overdueMs : this.#works ? idleMs : probeMs;
    if (performance.now() - (oldest?.at ?? this.#usedAt) > limitMs) this.#stop.abort();
  }
}
