// A test can advance the clock of a temporary node, so that it need not wait for a long sleep. Hosts time the waits of
// their runs with their own clocks. So a host polls such a node, and advances those clocks by the same amount.
import { pause } from "../platform/timers.js";
/** @import { HeldRun, Nodes } from "../types.js" */

/** How long one poll waits for the clock to advance. */
const waitMs = 20_000;

/**
 * Keeps a long poll open at a temporary node while a client has runs there. It tells the node which runs only wait, and
 * advances their clocks when a test advances the node's.
 */
export class TestClockWatch {
  #nodes;
  /** @type {Set<HeldRun>} */
  #heldRuns = new Set();
  /** How far tests have advanced the node's clock in total. */
  #skippedMs = 0;
  /** @type {AbortController | undefined} */
  #polling;

  /** @param {Nodes} nodes */
  constructor(nodes) {
    this.#nodes = nodes;
  }

  /** @param {HeldRun} heldRun */
  watch(heldRun) {
    this.#heldRuns.add(heldRun);
    // The clock can have advanced before the response that gives the run to this process.
    heldRun.clock.skipTo(this.#skippedMs);
    if (this.#polling) return;
    this.#polling = new AbortController();
    void this.#poll(this.#polling.signal);
  }

  /**
   * Stops watching a run. The poll ends with the last run, so that the process can exit.
   * @param {HeldRun} heldRun
   */
  forget(heldRun) {
    if (!this.#heldRuns.delete(heldRun) || this.#heldRuns.size > 0) return;
    this.#polling?.abort();
    this.#polling = undefined;
    this.#skippedMs = 0;
  }

  /** @param {AbortSignal} signal */
  async #poll(signal) {
    // The node collects the lists of waiting runs in numbered rounds, so that it never relies on an old list. Each
    // request names the round of the last response, and the node responds when it begins another one.
    let round = 0;
    while (!signal.aborted) {
      // A run `rests` if all its steps only wait, and the log has all its records.
      const waiting = [...this.#heldRuns]
        .filter(({ waits }) => waits?.rests)
        .map(({ runId, epoch }) => ({ runId, epoch }));
      try {
        // The request is sent only once, because the list of waiting runs could be outdated in a retry.
        const init = {
          method: "POST",
          json: { round, waiting, waitMs },
          signal,
          once: true,
          attemptMs: waitMs + 10_000,
        };
        const response = await this.#nodes.json("/v1/test/clock", init);
        round = response.round;
        this.#skippedMs = response.skippedMs;
      } catch {
        await pause(500, signal);
      }
      for (const { clock, waits } of this.#heldRuns) {
        clock.skipTo(this.#skippedMs);
        // This ends the sleeps and timeouts that are now over.
        waits?.readClock();
      }
    }
  }
}
