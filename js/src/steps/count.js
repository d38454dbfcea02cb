/** Count counts the steps that wait for a stored result. Unlike a set of promises, it costs nothing until somebody waits for them. */
export class Count {
  size = 0;
  /** @type {Array<(value: void) => void>} */
  #waiting = [];

  up() {
    this.size++;
  }

  down() {
    if (--this.size === 0 && this.#waiting.length > 0) for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** zero resolves when no such step is left. @returns {Promise<void>} */
  zero() {
    return new Promise((resolve) => (this.size === 0 ? resolve() : this.#waiting.push(resolve)));
  }
}
