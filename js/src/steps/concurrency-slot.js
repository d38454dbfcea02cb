// A claimed run uses up to two slots: one of its host's `concurrency`, and one of its `limit` in the cluster. If the
// run kept them while it waits for children, these might never get a slot, which would be a deadlock. So the run gives
// both up while it only waits, and takes them again before it continues.
import { fallback } from "../errors.js";
import { pause } from "../platform/timers.js";

const firstPollMs = 50;
const longestPollMs = 1000;

export class ConcurrencySlot {
  #heldRun;
  #isGivenUp = false;
  /** @type {Promise<void>} */
  #lastChange = Promise.resolve();

  /** @param {import("../lease/held-run.js").HeldRun} heldRun */
  constructor(heldRun) {
    this.#heldRun = heldRun;
  }

  /** Gives up both slots, in the background. */
  leave() {
    const { claim } = this.#heldRun;
    if (this.#isGivenUp || !claim) return;
    this.#isGivenUp = true;
    this.#inOrder(async () => {
      claim.slot.leave();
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
      await claim.slot.take(signal);
    });
  }

  /** Tries to take a slot of the limit, and reports whether one was free. */
  #takeLimitSlot() {
    return this.#heldRun.request("/place").then(() => true, fallback(false, "not_ready"));
  }

  /**
   * Makes a change after the earlier ones. If it fails, the host stops working on the run.
   * @param {() => Promise<void>} change
   */
  #inOrder(change) {
    this.#lastChange = this.#lastChange.then(change).catch((error) => this.#heldRun.stop(error));
    return this.#lastChange;
  }
}
