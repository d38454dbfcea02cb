// A host appends to many runs at once, and a request for each append would be expensive. This module decides how the
// appends of a client travel. The busier the client is, the more they share:
//
// 1. With few requests in progress, each append is a single request.
// 2. Otherwise appends wait, and go together in a shared request (POST /v1/append), one on each line.
// 3. With many appends a second, a client in Node.js keeps one such request open as a stream (append-stream.js).
import { AppendStream } from "./append-stream.js";
import { runPath } from "./api-paths.js";
import { AppendPacer } from "./append-pacing.js";
import { lookUpAppend } from "./proxy-rejected-writes.js";
import { postAppends, isRejection, batchLength } from "./shared-append-request.js";
/** @import { WaitingAppend } from "./shared-append-request.js" */

/**
 * @typedef {{ runId: string, runEpoch: number, producerId: string, producerEpoch: number, producerSeq: number }}
 *   AppendHead the run of an append, and its producer number, with which a node recognizes a duplicate
 * @typedef {{ tail: number, cancelRequested?: boolean }} Appended
 */

/**
 * @typedef {Object} AppendInit
 * @property {AbortSignal} signal
 * @property {number} patienceMs the timeout of all attempts together
 * @property {() => number} [extraMs] extends that timeout
 * @property {(tail: number) => void} [onFence] is called if a proxy has rejected the append, and a small placeholder
 *   event (a fence) was stored with its producer number instead. See proxy-rejected-writes.js
 */

/** While this many requests are in progress, further appends wait for a shared request. */
const maxRequests = 2;
/** A request that is older than this no longer counts for `maxRequests`, so that it does not delay other runs. */
export const slowMs = 25;
/** An append with more characters is always a request of its own. */
const largeChars = 16_000;
/** For how long each append is a request of its own after a shared request has failed, or was rejected. */
const afterFailureMs = 1000;
const afterRejectionMs = 60_000;
/** A client opens a stream when it makes this many appends within a second. */
const busyAppends = 32;
/** While this many appends with only text have no response, further text waits. */
const maxTextAppends = 128;

/**
 * Sends the appends of all runs of a client. A shared request or a stream is only a first attempt. An append that it
 * does not confirm is retried as a single request, with the usual retries and errors. This is safe because the node
 * deduplicates appends by their producer numbers.
 */
export class AppendBatcher {
  #nodes;
  /** The number of requests in progress that are not slow yet. */
  #requests = 0;
  /** @type {WaitingAppend[]} */
  #waiting = [];
  /** Until this time, each append is a request of its own. */
  #noSharingUntil = 0;
  /** @type {AppendStream | undefined} */
  #stream;
  /** The number of appends since a time. After a stream has failed, that time is in the future, to delay a new one. */
  #recentAppends = { count: 0, since: 0 };
  /** How long the last single request has taken. While there is a stream, it is the shortest such time. */
  #singleMs = Infinity;
  /** Limits the text-only appends in flight. The writers of the runs use it before they call `send`. */
  pace = new AppendPacer(maxTextAppends, slowMs);

  /** @param {import("./nodes.js").Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /**
   * Resolves when the events are in the log. The caller waits for this before the next append to the same run,
   * and each run has its own signal.
   * @param {AppendHead} head
   * @param {string} events a JSON array without line breaks
   * @param {AppendInit} init
   * @returns {Promise<Appended>}
   */
  async send(head, events, init) {
    const mayShare = events.length <= largeChars && performance.now() >= this.#noSharingUntil;
    if (!mayShare) return this.#sendAlone(head, events, init);
    const stream = this.#usableStream();
    if (!stream && this.#requests < maxRequests) return this.#trackRequest(this.#sendAlone(head, events, init));

    init.signal.throwIfAborted();
    const confirmation = await this.#sendShared(head, events, init.signal, stream);
    if (confirmation) return confirmation;
    init.signal.throwIfAborted();
    return this.#sendAlone(head, events, init, true);
  }

  /**
   * Sends an append as a request of its own, with retries.
   * @param {AppendHead} head
   * @param {string} events
   * @param {AppendInit} init
   * @param {boolean} [isUnknown] a shared request may have stored the append already
   * @returns {Promise<Appended>}
   */
  async #sendAlone(head, events, init, isUnknown = false) {
    const began = performance.now();
    const post = (/** @type {import("./nodes.js").Init} */ request) =>
      this.#nodes.json(runPath(head.runId, "/events"), { ...init, method: "POST", ...request });
    const headers = headersOf(head);
    // If a proxy rejects the append, `lookUp` finds out whether the log has it anyway.
    const result = await post({ body: events, headers, isUnknown, lookUp: lookUpAppend(post, headers, init.onFence) });
    // A new stream must not be much slower than this (see append-stream.js). While there is a stream, keep the shortest
    // time. Without one, keep the latest.
    this.#singleMs = Math.min(this.#stream ? this.#singleMs : Infinity, performance.now() - began);
    return result;
  }

  /**
   * Gives an append to the stream, or else to the next shared request. It resolves with undefined if that does not
   * confirm the append, or if the signal aborts.
   * @param {AppendHead} head
   * @param {string} events
   * @param {AbortSignal} signal
   * @param {AppendStream | undefined} stream
   * @returns {Promise<Appended | undefined>}
   */
  #sendShared(head, events, signal, stream) {
    // The fields of the append's JSON line, without the braces. `events` is JSON already.
    const fields = `${JSON.stringify(head).slice(1, -1)},"events":${events}`;
    return new Promise((settle) => {
      settleAtAbort(signal, settle);
      if (stream) stream.send(fields, settle);
      else this.#waiting.push({ fields, signal, settle });
    });
  }

  /** Returns the stream if it is usable. Without one, it counts the append, and opens a stream if there are many. */
  #usableStream() {
    if (this.#stream) return this.#stream.usable ? this.#stream : undefined;
    const now = performance.now();
    if (now > this.#recentAppends.since + 1000) this.#recentAppends = { count: 0, since: now };
    const pausesAfterFailure = now < this.#recentAppends.since;
    if (pausesAfterFailure) return undefined;
    this.#recentAppends.count++;
    if (this.#recentAppends.count >= busyAppends && this.#nodes.canUpload) this.#openStream();
    return undefined;
  }

  #openStream() {
    this.#stream = new AppendStream(this.#nodes, () => this.#singleMs);
    void this.#stream.ended.then((pauseMs) => {
      this.#stream = undefined;
      this.#recentAppends = { count: 0, since: performance.now() + pauseMs };
    });
  }

  /**
   * Counts a request as in progress until it is over or slow. Then it sends the appends that have waited.
   * @template T
   * @param {Promise<T>} request
   */
  #trackRequest(request) {
    this.#requests++;
    const overOrSlow = new Promise((resolve) => {
      const timer = setTimeout(resolve, slowMs);
      const onSettled = () => {
        clearTimeout(timer);
        resolve(undefined);
      };
      request.then(onSettled, onSettled);
    });
    void overOrSlow.then(() => {
      this.#requests--;
      if (this.#requests < maxRequests) this.#sendWaiting();
    });
    return request;
  }

  #sendWaiting() {
    const waiting = this.#waiting.splice(0).filter(({ signal }) => !signal.aborted);
    while (waiting.length > 0) {
      const batch = waiting.splice(0, batchLength(waiting));
      void this.#trackRequest(this.#sendTogether(batch));
    }
  }

  /**
   * Sends a shared request, and settles all its appends. It does not reject.
   * @param {WaitingAppend[]} appends
   */
  async #sendTogether(appends) {
    try {
      await postAppends(this.#nodes, appends);
    } catch (error) {
      this.#noSharingUntil = performance.now() + (isRejection(error) ? afterRejectionMs : afterFailureMs);
    }
    // All appends without a response line stay unconfirmed. For the others, a second `settle` does nothing.
    for (const { settle } of appends) settle();
  }
}

/**
 * The newest shared append of each run, by the run's signal.
 * @type {WeakMap<AbortSignal, WaitingAppend["settle"]>}
 */
const newestAppends = new WeakMap();

/**
 * Ends the wait of an append when its run stops. A run has only one append in progress, so one listener for each run is
 * enough. A listener for each append would cost much more CPU.
 * @param {AbortSignal} signal
 * @param {WaitingAppend["settle"]} settle
 */
function settleAtAbort(signal, settle) {
  if (!newestAppends.has(signal)) signal.addEventListener("abort", () => newestAppends.get(signal)?.(), { once: true });
  newestAppends.set(signal, settle);
}

/** @param {AppendHead} head */
export const headersOf = ({ runEpoch, producerId, producerEpoch, producerSeq }) => ({
  "Run-Epoch": String(runEpoch),
  "Producer-Id": producerId,
  "Producer-Epoch": String(producerEpoch),
  "Producer-Seq": String(producerSeq),
});
