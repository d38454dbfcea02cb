/**
 * Counts work in progress, like Go's sync.WaitGroup. Unlike a set of promises, it costs nothing until somebody waits.
 */
export class WorkCounter {
  size = 0;
  /** @type {Array<(value: void) => void>} */
  #waiting = [];

  up() {
    this.size++;
  }

  down() {
    this.size--;
    if (this.size !== 0 || this.#waiting.length === 0) return;
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /**
   * Resolves when nothing is left.
   * @returns {Promise<void>}
   */
  zero() {
    return new Promise((resolve) => (this.size === 0 ? resolve() : this.#waiting.push(resolve)));
  }
}
