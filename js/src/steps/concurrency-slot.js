// A claimed run uses one slot of its host's `concurrency`, and one of its `limit` in the cluster. It gives both up
// while it only waits for children, because these may need the slots. The API calls a slot a place, and a claim calls
// it a seat.
import { fallback } from "../errors.js";
import { pause } from "../platform/timers.js";

const firstPollMs = 50;
const longestPollMs = 1000;

/** Gives up the two slots of a run, and takes them again. */
export class ConcurrencySlot {
  #heldRun;
  #isGivenUp = false;
  /** @type {Promise<void>} */
  #lastChange = Promise.resolve();

  /** @param {import("../lease/held-run.js").HeldRun} heldRun */
  constructor(heldRun) {
    this.#heldRun = heldRun;
  }

  leave() {
    const { claim } = this.#heldRun;
    if (this.#isGivenUp || !claim) return;
    this.#isGivenUp = true;
    this.#inOrder(async () => {
      claim.seat.leave();
      if (claim.limited) await this.#heldRun.request("/place", { method: "DELETE" });
    });
  }

  /**
   * Resolves when the run has its slots. It takes the slot of the limit first, because the run that fills the limit may
   * need a slot of this host before it can end.
   */
  take() {
    const { claim, signal } = this.#heldRun;
    if (!this.#isGivenUp || !claim) return this.#lastChange;
    this.#isGivenUp = false;
    return this.#inOrder(async () => {
      let pollMs = firstPollMs;
      while (claim.limited && !(await this.#takeLimitSlot())) {
        await pause(pollMs, signal);
        pollMs = Math.min(2 * pollMs, longestPollMs);
      }
      await claim.seat.take(signal);
    });
  }

  #takeLimitSlot() {
    return this.#heldRun.request("/place").then(() => true, fallback(false, "not_ready"));
  }

  /** @param {() => Promise<void>} change */
  #inOrder(change) {
    this.#lastChange = this.#lastChange.then(change).catch((error) => this.#heldRun.stop(error));
    return this.#lastChange;
  }
}
