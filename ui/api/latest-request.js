import { isTemporary } from "./request.js";

/**
 * The answer to a question that changes faster than the node answers. It asks one question at a time, and the next one
 * is always the newest.
 * @template K, V
 */
export class Latest {
  /** @type {K | undefined} the question that value answers */
  key;
  /** @type {V | undefined} */
  value;
  /** @type {K | undefined} */
  #wanted;
  #busy = false;

  /**
   * @param {(key: K) => Promise<V>} load
   * @param {() => void} changed is called after each answer
   * @param {(error: unknown) => void} fail
   */
  constructor(load, changed, fail) {
    this.load = load;
    this.changed = changed;
    this.fail = fail;
  }

  /**
   * Asks a question, and returns the newest answer so far, which can belong to an earlier question.
   * @param {K} key
   */
  want(key) {
    this.#wanted = key;
    if (!this.#busy && this.key !== key) this.#ask();
    return this.value;
  }

  /** Asks the last question once more. */
  again() {
    this.key = undefined;
    if (!this.#busy && this.#wanted !== undefined) this.#ask();
  }

  async #ask() {
    this.#busy = true;
    while (this.key !== this.#wanted) {
      const key = /** @type {K} */ (this.#wanted);
      try {
        this.value = await this.load(key);
        this.key = key;
        this.changed();
      } catch (e) {
        this.fail(e);
        if (isTemporary(e)) await new Promise((again) => setTimeout(again, 1000));
        else this.key = key;
      }
    }
    this.#busy = false;
  }
}

/**
 * Returns a function that calls load, but not too often: the pause after an answer is five times as long as the answer
 * took.
 * @template V
 * @param {() => Promise<V>} load
 * @returns {(key: string) => Promise<V>}
 */
export function paced(load) {
  let earliest = 0;
  return async () => {
    await new Promise((next) => setTimeout(next, earliest - performance.now()));
    const start = performance.now();
    const value = await load();
    const end = performance.now();
    earliest = end + Math.min(5000, Math.max(200, 5 * (end - start)));
    return value;
  };
}
