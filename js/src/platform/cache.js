// A cache with a size limit.

/** A cache keeps about this many characters. */
const maxChars = 32 << 20;

/**
 * Keeps the values that were set last. When it is full, it evicts the oldest ones.
 * @template T
 */
export class Cache {
  /**
   * The oldest comes first.
   * @type {Map<string, { value: T, chars: number }>}
   */
  #entries = new Map();
  #chars = 0;

  /** @param {string} key */
  get(key) {
    return this.#entries.get(key)?.value;
  }

  /**
   * @param {string} key
   * @param {T} value
   * @param {number} chars its size
   */
  set(key, value, chars) {
    this.#chars += chars - (this.#entries.get(key)?.chars ?? 0);
    this.#entries.delete(key);
    this.#entries.set(key, { value, chars });
    for (const [oldest, entry] of this.#entries) {
      if (this.#chars <= maxChars) return;
      this.#chars -= entry.chars;
      this.#entries.delete(oldest);
    }
  }
}
