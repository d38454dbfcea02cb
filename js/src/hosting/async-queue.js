/**
 * A bounded queue for one producer and one consumer. The producer waits while it is full, and the consumer takes all
 * items at once.
 * @template T
 */
export class AsyncQueue {
  #limit;
  /** @type {T[]} */
  #items = [];
  #closed = false;
  /** @type {{ error: unknown } | undefined} */
  #failure;
  #wakeConsumer = () => {};
  #wakeProducer = () => {};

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
    this.#wakeConsumer();
    if (this.#items.length >= this.#limit && !this.#closed) {
      await new Promise((resolve) => {
        this.#wakeProducer = () => resolve(undefined);
      });
    }
    return !this.#closed;
  }

  /** Says that there are no more items. */
  end() {
    this.#closed = true;
    this.#wakeConsumer();
  }

  /**
   * Makes `take` throw, at once and from then on.
   * @param {unknown} error
   */
  fail(error) {
    this.#failure ??= { error };
    this.#closed = true;
    this.#wakeConsumer();
    this.#wakeProducer();
  }

  /** Waits for items, and returns all of them. After the end, it returns an empty list. */
  async take() {
    while (!this.#failure && !this.#closed && this.#items.length === 0) {
      await new Promise((resolve) => {
        this.#wakeConsumer = () => resolve(undefined);
      });
    }
    if (this.#failure) throw this.#failure.error;
    const items = this.#items;
    this.#items = [];
    this.#wakeProducer();
    return items;
  }
}
