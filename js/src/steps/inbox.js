import { hasCode } from "../error.js";
import { turn } from "../pause.js";
import { write } from "../written.js";
import { Abandoned } from "./errors.js";
import { stepRecord } from "./events.js";

/** @typedef {import("./performer.js").Task} Task */

/** Unheard says that an inbox has lost a race. */
class Unheard extends Error {}

/** Inbox takes the messages of the runs that are queued behind a run, for one step after another. */
export class Inbox {
  #hold;
  #outbox;
  /** @type {Promise<unknown>} */
  #last = Promise.resolve();

  /**
   * @param {import("../hold.js").Hold} hold
   * @param {import("./outbox.js").Outbox} outbox
   */
  constructor(hold, outbox) {
    this.#hold = hold;
    this.#outbox = outbox;
  }

  /**
   * take stores the queued messages and the record of a step in one append, which also ends the queued runs. It returns their
   * inputs. If there are none, it stores nothing. If nobody would hear them, it stores nothing and returns nothing.
   * @param {Task} task
   */
  take(task) {
    const inputs = this.#last.then(() => this.#take(task));
    this.#last = inputs.catch(() => {});
    return inputs;
  }

  /**
   * @param {Task} task
   * @returns {Promise<unknown[] | undefined>}
   */
  async #take(task) {
    for (let refused; ; ) {
      const { inputs, events } = await this.#hold.request("/inbox", { json: {} });
      if (!inputs?.length) return [];
      try {
        await this.#outbox.storeUnchecked(async () => {
          await checkWanted(task);
          return [...events, write(stepRecord({ step: task.name, value: inputs }))];
        });
        return inputs;
      } catch (error) {
        if (error instanceof Unheard) return undefined;
        // One of the runs may have been cancelled since the answer.
        if (!hasCode(error, "invalid_event") || refused === events.join()) throw error;
        refused = events.join();
      }
    }
  }
}

/**
 * checkWanted lets the agent use the results that are stored. If it then returns, or goes on with another winner, nobody
 * would answer the messages.
 * @param {Task} task
 */
async function checkWanted(task) {
  await turn();
  await task.scope.order.handedOver;
  await turn();
  task.scope.throwIfStopped();
  if (task.scope.abandons(task)) throw new Abandoned();
  if (!task.audience?.wants()) throw new Unheard();
}
