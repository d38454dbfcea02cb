// The step `inbox` returns the user messages that are queued behind the run. If none is queued, it waits for one, until
// its deadline or until its AbortSignal aborts.
//
// An inbox that has lost a `Promise.race` must take no messages, because nobody would read them. The agent can say so
// with an AbortSignal. An inbox without one has an *audience* instead: an object of lost-race-detection.js that finds
// out whether any code still awaits the inbox.
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { Inbox } from "./inbox.js";
/** @import { Parts, Task } from "../types.js" */
/** @import { StoreOutcome } from "./wait-steps.js" */

/** Performs the inbox steps of one run. */
export class InboxStep {
  #parts;
  #store;
  #inbox;

  /**
   * @param {Parts} parts the objects that all steps of the run share, such as the queue of its appends (`outbox`)
   * @param {StoreOutcome} store stores the record of a step, and returns it
   */
  constructor(parts, store) {
    this.#parts = parts;
    this.#store = store;
    this.#inbox = new Inbox(parts.heldRun, parts.outbox);
  }

  /**
   * Returns the stored record of the step, with the messages or an empty list. It rejects if the signal has aborted.
   * @param {Task} task
   * @param {number | undefined} until the deadline. Without one, the step does not wait
   */
  async perform(task, until) {
    const { outbox, waits } = this.#parts;
    const { name, scope, audience } = task;
    while (!isAborted(task)) {
      // A queued message must win a race against a later timeout. So `look` lets no other wait end during the request.
      const inputs = await waits.look(this.#inbox.take(task));
      // `inputs` are those of the queued runs. The list is empty if no run is queued. It is undefined if some are
      // queued, but no code awaits the inbox.
      if (inputs?.length) {
        await scope.order.live(); // `take` has stored the record, and earlier results reach the agent first
        return { step: name, value: inputs };
      }
      if (until === undefined || isAborted(task) || hasWonRace(audience)) break;

      const isQueuedButNotAwaited = !inputs;
      // The audience has changed since `take` asked it, so the agent may await the inbox again. Try once more.
      if (isQueuedButNotAwaited && audience?.hasChanged) continue;
      const end = await this.#waitForChange(task, audience, until, isQueuedButNotAwaited);
      if (!end.message) break;
    }

    // The inbox has taken nothing. It stores an empty result, or else, after an abort, that it was cancelled.
    // `isDecided` says that the result is on its way to the log, so a later abort is ignored.
    task.isDecided = !isAborted(task);
    if (task.isDecided) return this.#store(task, { value: [] });
    scope.throwIfStopped();
    await outbox.join(serializeEvent(stepRecord({ cancelled: name })));
    throw task.awaited?.signal?.reason;
  }

  /**
   * Waits for the deadline, or for a reason to read the inbox again. In that case, the result has `message`.
   * @param {Task} task
   * @param {Task["audience"]} audience
   * @param {number} until
   * @param {boolean} isQueuedButNotAwaited the queued messages would end a wait for a message at once. So this waits
   *   until the agent awaits the inbox again
   */
  #waitForChange(task, audience, until, isQueuedButNotAwaited) {
    const { waits } = this.#parts;
    if (audience) {
      audience.onChange = () => {
        if (isQueuedButNotAwaited) waits.wake(task);
      };
    }
    // A wait with `message` ends when a message is queued. One with `unheard` ignores the queue, and needs `wake`.
    return waits.wait(task, isQueuedButNotAwaited ? { until, unheard: true } : { until, message: true });
  }
}

/** @param {Task} task */
const isAborted = ({ awaited }) => awaited?.signal?.aborted;

/**
 * An inbox can win its race, and then fail to store the messages, for example because they were cancelled. No other
 * step can end that race any more, so the inbox must return without waiting.
 * @param {Task["audience"]} audience
 */
const hasWonRace = (audience) => audience?.hasWon;
