// The retry of a run inherits the results of the failed run. The agent need not call the steps that began after the
// failure, so their results are optional.
import { afterTurn } from "../platform/timers.js";

/**
 * Hands over optional results. They have no position in the replay order of the retry. But they keep their order among
 * themselves, so a race keeps its winner.
 */
export class OptionalResults {
  /**
   * The earliest turn is first.
   * @type {{ turn: number, handOver: () => void }[]}
   */
  #waiting = [];

  /**
   * Calls `handOver` after the code has reacted to each requested result with an earlier turn.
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
