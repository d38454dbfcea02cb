// Helpers that limit requests when the view changes faster than the node responds, as when the user drags a slider.
import { isTemporary } from "./request.js";

const retryMs = 1000;
const minPauseMs = 200;
const maxPauseMs = 5000;

/**
 * Loads the value for the most recently wanted key. Only one request runs at a time. Keys that are superseded during
 * that request are never loaded.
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

  /**
   * @param {(key: K) => Promise<V>} load
   * @param {() => void} changed is called after each response
   * @param {(error: unknown) => void} fail
   */
  constructor(load, changed, fail) {
    this.load = load;
    this.changed = changed;
    this.fail = fail;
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
    while (this.key !== this.#wanted || this.#isOutdated) {
      this.#isOutdated = false;
      const key = /** @type {K} */ (this.#wanted);
      try {
        this.value = await this.load(key);
        this.key = key;
        this.changed();
      } catch (e) {
        this.fail(e);
        if (isTemporary(e)) await new Promise((resolve) => setTimeout(resolve, retryMs));
        else this.key = key; // counts as loaded, so that a permanent error is not requested again
      }
    }
    this.#busy = false;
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
