// The results of a failed run that the agent of its retry need not ask for.
import { afterTurn } from "../platform/timers.js";

/**
 * OptionalResults have no place among the calls of the retry. But they keep their own order, so a race keeps its
 * winner.
 */
export class OptionalResults {
  /**
   * The earliest turn is first.
   * @type {{ turn: number, handOver: () => void }[]}
   */
  #waiting = [];

  /**
   * Calls a function when the code has reacted to each result with an earlier turn that it has asked for.
   * @param {number} turn
   * @param {() => void} handOver
   */
  add(turn, handOver) {
    const after = this.#waiting.findLastIndex((other) => other.turn <= turn);
    this.#waiting.splice(after + 1, 0, { turn, handOver });
    if (this.#waiting.length === 1) afterTurn(this.#next);
  }

  #next = () => {
    const first = this.#waiting.shift();
    if (this.#waiting.length > 0) afterTurn(this.#next);
    first?.handOver();
  };
}
