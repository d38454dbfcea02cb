// The retry of a failed run inherits its step results. Steps that began after the failure, such as those in a `catch`
// block, need not be called again, so their results are optional. If the agent does call several of them, they must
// still resolve in their original order, so that a `Promise.race` keeps its winner. This file sorts them.
import { afterTurn } from "../platform/timers.js";

/**
 * A queue of the optional results that the agent waits for. It delivers one in each iteration of the event loop, so
 * that the agent can react to a result before it gets the next.
 */
export class OptionalResultOrder {
  /**
   * Sorted by `turn`, the position of a result in the original order.
   * @type {{ turn: number, handOver: () => void }[]}
   */
  #waiting = [];

  /**
   * Queues a result.
   * @param {number} turn the position of the result in the original order
   * @param {() => void} handOver gives the result to the agent
   */
  add(turn, handOver) {
    const after = this.#waiting.findLastIndex((other) => other.turn <= turn);
    this.#waiting.splice(after + 1, 0, { turn, handOver });
    if (this.#waiting.length === 1) afterTurn(this.#handOverNext);
  }

  #handOverNext = () => {
    const first = this.#waiting.shift();
    if (this.#waiting.length > 0) afterTurn(this.#handOverNext);
    first?.handOver();
  };
}
