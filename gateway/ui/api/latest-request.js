// Helpers that limit requests when the view changes faster than the node responds, as when the user drags a slider.
import { isTemporary } from "./request.js";

/** @import { Frame } from "../types.d.ts" */

const minPauseMs = 200;
const maxPauseMs = 5000;

/**
 * Loads the value for the most recently wanted key. Only one request runs at a time. Keys that are superseded during
 * that request are never loaded. After a temporary failure, the page is stale until another attempt succeeds.
 * @template K, V
 */
export class LatestRequest {
  /** @type {K | undefined} the key for which value was loaded */
  key;
  /** @type {V | undefined} */
  value;
  /** @type {K | undefined} */
  #wanted;
  #busy = false;
  /** Whether `reload` was called after the last request began. Its response can then be out of date. */
  #isOutdated = false;
  #frame;
  #load;
  #fail;

  /**
   * @param {Pick<Frame, "untilLoaded" | "fail">} frame draws the page after each response
   * @param {(key: K) => Promise<V>} load
   * @param {(error: unknown) => void} [fail] gets an error that lasts. By default, that error replaces the view
   */
  constructor(frame, load, fail = frame.fail) {
    this.#frame = frame;
    this.#load = load;
    this.#fail = fail;
  }

  /**
   * Starts to load a key if necessary. It returns the newest value so far, which can belong to an earlier key.
   * @param {K} key
   */
  want(key) {
    this.#wanted = key;
    if (!this.#busy && this.key !== key) this.#loadWanted();
    return this.value;
  }

  /** Loads the last wanted key again. If a request is running, another one follows it. */
  reload() {
    this.#isOutdated = true;
    this.key = undefined;
    if (!this.#busy && this.#wanted !== undefined) this.#loadWanted();
  }

  async #loadWanted() {
    this.#busy = true;
    while (this.key !== this.#wanted || this.#isOutdated) await this.#frame.untilLoaded(() => this.#loadOnce());
    this.#busy = false;
  }

  async #loadOnce() {
    this.#isOutdated = false;
    const key = /** @type {K} */ (this.#wanted);
    try {
      this.value = await this.#load(key);
    } catch (e) {
      if (isTemporary(e)) throw e;
      this.#fail(e);
    }
    this.key = key; // also after an error that lasts, so that it is not requested again
  }
}

/**
 * Wraps load so that it pauses between calls. The pause is five times as long as the last call took, within limits.
 * @template V
 * @param {(key: string) => Promise<V>} load
 * @returns {(key: string) => Promise<V>}
 */
export function paced(load) {
  let earliest = 0;
  return async (key) => {
    await new Promise((resolve) => setTimeout(resolve, earliest - performance.now()));
    const start = performance.now();
    const value = await load(key);
    const end = performance.now();
    earliest = end + Math.min(maxPauseMs, Math.max(minPauseMs, 5 * (end - start)));
    return value;
  };
}
