/**
 * A bounded queue for one producer and one consumer. The producer waits while it is full, and the consumer takes all
 * items at once.
 * @template T
 */
export class Queue {
  #limit;
  /** @type {T[]} */
  #items = [];
  #closed = false;
  /** @type {{ error: unknown } | undefined} */
  #failure;
  #wake = () => {};
  #room = () => {};

  /** @param {number} limit */
  constructor(limit) {
    this.#limit = limit;
  }

  /**
   * Adds an item, and resolves when there is room for the next one. It resolves with false if the queue is closed.
   * @param {T} item
   */
  async put(item) {
    this.#items.push(item);
    this.#wake();
    if (this.#items.length >= this.#limit && !this.#closed) {
      await new Promise((resolve) => {
        this.#room = () => resolve(undefined);
      });
    }
    return !this.#closed;
  }

  /** Says that there are no more items. */
  end() {
    this.#closed = true;
    this.#wake();
  }

  /**
   * Makes `take` throw, at once and from then on.
   * @param {unknown} error
   */
  fail(error) {
    this.#failure ??= { error };
    this.#closed = true;
    this.#wake();
    this.#room();
  }

  /** Waits for items, and returns all of them. After the end, it returns an empty list. */
  async take() {
    while (!this.#failure && !this.#closed && this.#items.length === 0) {
      await new Promise((resolve) => {
        this.#wake = () => resolve(undefined);
      });
    }
    if (this.#failure) throw this.#failure.error;
    const items = this.#items;
    this.#items = [];
    this.#room();
    return items;
  }
}
