/**
 * Holds what one part of the program has produced and another one has not yet taken.
 * @template T
 */
export class Queue {
  #limit;
  /** @type {T[]} */
  #items = [];
  #closed = false;
  /** @type {{ error: unknown } | undefined} */
  #failure;
  #wake = () => {}; // of the taker
  #room = () => {}; // of the producer

  /** @param {number} limit */
  constructor(limit) {
    this.#limit = limit;
  }

  /**
   * Resolves when there is room for the next item, with false if nobody will take it.
   * @param {T} item
   */
  async put(item) {
    this.#items.push(item);
    this.#wake();
    if (this.#items.length >= this.#limit && !this.#closed)
      await new Promise((room) => (this.#room = () => room(undefined)));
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

  /** Waits for items and returns all that there are. At the end it returns none. */
  async take() {
    while (!this.#failure && !this.#closed && this.#items.length === 0) {
      await new Promise((wake) => (this.#wake = () => wake(undefined)));
    }
    if (this.#failure) throw this.#failure.error;
    const items = this.#items;
    this.#items = [];
    this.#room();
    return items;
  }
}
