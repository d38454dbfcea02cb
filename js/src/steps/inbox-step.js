// `run.inbox("reply", { waitMs: 60_000 })` returns the user messages that are queued behind the run. If none is queued,
// it waits for one, until its deadline or until its AbortSignal aborts.
//
// In `Promise.race([inbox, sleep])`, the sleep can win. The inbox must then take no messages, because nobody would read
// them. But it stays open, because the agent may await it again. For an inbox without an AbortSignal, `task.audience`
// knows whether any code awaits it.
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { Inbox } from "./inbox.js";
/** @import { Parts, Task } from "../types.js" */
/** @import { StoreOutcome } from "./wait-steps.js" */

/** Performs the inbox steps of one run. */
export class InboxStep {
  #parts;
  #storeOutcome;
  #inbox;

  /**
   * @param {Parts} parts the objects that all steps of the run share, such as the queue of its appends (`outbox`)
   * @param {StoreOutcome} storeOutcome returns the record that it has stored
   */
  constructor(parts, storeOutcome) {
    this.#parts = parts;
    this.#storeOutcome = storeOutcome;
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
      if (inputs?.length) {
        await scope.order.live(); // `take` has stored the record, and earlier results reach the agent first
        return { step: name, value: inputs };
      }
      if (until === undefined || isAborted(task) || hasWonRace(audience)) break;

      // `take` returns an empty list if nothing is queued, and undefined if it has left messages in the queue.
      const isAwaitedByNobody = inputs === undefined;
      // `hasChanged` says that the audience may have changed its mind since `take` has asked it.
      const mayBeAwaitedAgain = audience?.hasChanged;
      if (isAwaitedByNobody && mayBeAwaitedAgain) continue;
      const end = await (isAwaitedByNobody ? this.#waitUntilAwaited(task, until) : this.#waitForMessage(task, until));
      // `end.message` is set if a message or `wake` has ended the wait.
      const isDeadline = !end.message;
      if (isDeadline) break;
    }

    // The inbox has taken nothing. Once `isDecided` is set, the empty result counts even if the signal aborts.
    task.isDecided = !isAborted(task);
    if (task.isDecided) return this.#storeOutcome(task, { value: [] });
    // The signal has aborted. Store that the step was cancelled, and reject with the signal's reason.
    scope.throwIfStopped();
    await outbox.join(serializeEvent(stepRecord({ cancelled: name })));
    throw task.awaited?.signal?.reason;
  }

  /**
   * @param {Task} task
   * @param {number} until
   */
  #waitForMessage(task, until) {
    // Remove the wake-up that `#waitUntilAwaited` may have set. `onChange` is called when `hasChanged` is set.
    if (task.audience) task.audience.onChange = () => {};
    return this.#parts.waits.wait(task, { until, message: true });
  }

  /**
   * Waits until the agent may await the inbox again. The queued messages would end `#waitForMessage` at once.
   * @param {Task} task
   * @param {number} until
   */
  #waitUntilAwaited(task, until) {
    const { waits } = this.#parts;
    // An `unheard` wait ignores the queue. `wake` ends it as if a message had come.
    if (task.audience) task.audience.onChange = () => waits.wake(task);
    return waits.wait(task, { until, unheard: true });
  }
}

/**
 * `awaited` has what the step waits for, with the AbortSignal that the agent has passed.
 * @param {Task} task
 */
const isAborted = ({ awaited }) => awaited?.signal?.aborted;

/**
 * An inbox can win its race, and then fail to store the messages, for example because they were cancelled. No other
 * step can end that race any more, so the inbox must return without waiting.
 * @param {Task["audience"]} audience
 */
const hasWonRace = (audience) => audience?.hasWon;
