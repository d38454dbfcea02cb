// `run.inbox` is a step that takes the user messages that are queued behind a run. An agent can race it against a
// sleep:
//
//   await Promise.race([run.inbox("reply", { waitMs: Infinity }), run.sleep("timeout", 60_000)]);
//
// If the inbox loses, it must not take messages, because nobody would read them. An agent can say so by aborting the
// signal of the inbox. An inbox without a signal gets an `InboxConsumers` instead, which finds out whether the agent
// still waits. For that, it must know when the other steps begin and end. This file tells it.
import { InboxConsumers } from "./inbox-consumers.js";
import { patchThen } from "./promise-consumers.js";
/** @import { StepCall } from "../types.js" */

/** Watches the steps of one scope, which is the agent or the function of a step. */
export class LostRaceDetector {
  /**
   * A *round* is the time between the ends of two steps, and this is the number of the current one. An agent calls all
   * entries of a race together, so only steps from the same round can be in one race.
   */
  round = 0;
  /** @type {Set<InboxConsumers>} */
  #openInboxes = new Set();

  get hasInbox() {
    return this.#openInboxes.size > 0;
  }

  /**
   * Tracks a step from its call on. Call the returned function when the step ends, before the agent learns of that.
   * @param {StepCall} stepCall
   * @param {Promise<unknown>} promise what the agent gets
   */
  watch(stepCall, promise) {
    const roundOfCall = this.round;
    for (const inbox of this.#openInboxes) inbox.called(stepCall);
    const isInboxWithoutSignal = stepCall.awaited?.inbox && !stepCall.awaited.signal;
    if (!isInboxWithoutSignal) {
      // The patched `then` notices when this step enters or wins a race, in which an inbox can lose.
      patchThen(promise, stepCall);
      return () => this.#stepEnded(stepCall, roundOfCall);
    }
    const consumers = new InboxConsumers(this, promise);
    stepCall.consumers = consumers; // the inbox step asks it before it takes messages
    this.#openInboxes.add(consumers);
    return () => {
      consumers.close();
      this.#openInboxes.delete(consumers);
      this.#stepEnded(stepCall, roundOfCall);
    };
  }

  /**
   * @param {StepCall} stepCall
   * @param {number} roundOfCall
   */
  #stepEnded(stepCall, roundOfCall) {
    // An aborted inbox has won no race, and the agent has gone on before its end.
    const isAborted = stepCall.awaited?.signal?.aborted;
    if (!isAborted) this.round++;
    for (const inbox of this.#openInboxes) inbox.ended(stepCall, isAborted ? undefined : roundOfCall);
  }
}
