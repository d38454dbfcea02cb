// `run.call` creates a child run. An agent can start thousands of them at once, so this file batches them
// into few requests. Each child has an idempotency key, so a new host that repeats a call finds the same child.
import { lookUpChildCalls } from "../cluster/proxy-rejected-writes.js";
import { turn } from "../platform/timers.js";

/**
 * @typedef {Object} Child what the cluster says about a child run
 * @property {string} key
 * @property {boolean} ended
 * @property {number} [endedAt]
 * @property {unknown} [value]
 * @property {import("../value-codec.js").Types} [types]
 * @property {string} [error]
 * @property {string} [runId]
 * @property {string} [code]
 * @property {import("../records/exception-codec.js").Cause} [cause]
 * @typedef {{ key: string, json: string, resolve: (child: Child) => void, reject: (why: unknown) => void }} Unsent
 */

/** Limits of one request. A character has up to three bytes, and proxies often take at most 1 MB. */
const maxCalls = 1000;
const maxChars = 250_000;

/** Creates the children of a run. Calls that begin together share a request. */
export class ChildCalls {
  #heldRun;
  /** @type {Unsent[]} */
  #unsent = [];
  #sending = false;

  /** @param {import("../lease/held-run.js").HeldRun} heldRun */
  constructor(heldRun) {
    this.#heldRun = heldRun;
  }

  /**
   * Creates the child with this key, unless it exists.
   * @param {string} key
   * @param {object} call its input and options
   * @returns {Promise<Child>}
   */
  start(key, call) {
    return new Promise((resolve, reject) => {
      this.#unsent.push({ key, json: JSON.stringify({ key, ...call }), resolve, reject });
      if (!this.#sending) void this.#sendAll();
    });
  }

  async #sendAll() {
    this.#sending = true;
    await turn();
    while (this.#unsent.length > 0) {
      const batch = this.#unsent.splice(0, this.#nextBatchSize());
      try {
        // If a proxy rejects the request, an earlier attempt may still have created the children. `lookUp` finds out.
        const lookUp = lookUpChildCalls(
          (init) => this.#heldRun.request("/calls", init),
          batch.map(({ key }) => key),
        );
        const { calls } = await this.#heldRun.request("/calls", {
          body: `{"calls":[${batch.map(({ json }) => json).join(",")}]}`,
          lookUp,
        });
        for (const [i, { resolve }] of batch.entries()) resolve(calls[i]);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.#sending = false;
  }

  /** Returns how many unsent calls fit into one request. A call that is too large goes alone. */
  #nextBatchSize() {
    let size = 0;
    let chars = 0;
    for (const { json } of this.#unsent) {
      chars += json.length;
      if (chars > maxChars || size === maxCalls) break;
      size++;
    }
    return Math.max(size, 1);
  }
}
