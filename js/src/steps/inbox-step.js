// `run.inbox("reply", { waitMs: 60_000 })` returns the user messages that are queued behind the run. If none is queued,
// it waits for one, until its deadline or until its AbortSignal aborts.
//
// In `Promise.race([inbox, sleep])`, the sleep can win. The inbox must then take no messages, because nobody would read
// them. But it stays open, because the agent may await it again.
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { storeWaitOutcome } from "./wait-outcome.js";
/** @import { Outbox, Task } from "../types.js" */
/** @import { Inbox } from "./inbox.js" */
/** @import { WaitScheduler } from "./wait-scheduler.js" */

/** Performs the inbox steps of one run. */
export class InboxStep {
  #inbox;
  #outbox;
  #waitScheduler;

  /**
   * @param {Inbox} inbox
   * @param {Outbox} outbox
   * @param {WaitScheduler} waitScheduler
   */
  constructor(inbox, outbox, waitScheduler) {
    this.#inbox = inbox;
    this.#outbox = outbox;
    this.#waitScheduler = waitScheduler;
  }

  /**
   * Returns the stored record of the step, with the messages or an empty list. It rejects if the signal has aborted.
   * @param {Task} task
   * @param {number | undefined} until the deadline. Without one, the step does not wait
   */
  async perform(task, until) {
    const { name, scope, audience } = task;
    while (!isAborted(task)) {
      // A queued message must win a race against a later timeout.
      const inputs = await this.#waitScheduler.pauseDuring(this.#inbox.take(task));
      if (inputs?.length) {
        await scope.order.live(); // `take` has stored the record, and earlier results reach the agent first
        return { step: name, value: inputs };
      }
      if (until === undefined || isAborted(task) || hasWonRace(audience)) break;

      const isAwaitedByNobody = inputs === undefined;
      const mayBeAwaitedAgain = audience?.hasChanged;
      if (isAwaitedByNobody && mayBeAwaitedAgain) continue;
      const end = await (isAwaitedByNobody ? this.#waitUntilAwaited(task, until) : this.#waitForMessage(task, until));
      const isDeadline = !end.message;
      if (isDeadline) break;
    }

    task.isDecided = !isAborted(task);
    if (task.isDecided) return storeWaitOutcome(this.#outbox, task, { value: [] });
    scope.throwIfStopped();
    await this.#outbox.join(serializeEvent(stepRecord({ cancelled: name })));
    throw task.awaited?.signal?.reason;
  }

  /**
   * @param {Task} task
   * @param {number} until
   */
  #waitForMessage(task, until) {
    // Remove the wake-up that `#waitUntilAwaited` may have set.
    if (task.audience) task.audience.onChange = () => {};
    return this.#waitScheduler.wait(task, { until, message: true });
  }

  /**
   * Waits until the agent may await the inbox again. The queued messages would end `#waitForMessage` at once.
   * @param {Task} task
   * @param {number} until
   */
  #waitUntilAwaited(task, until) {
    if (task.audience) task.audience.onChange = () => this.#waitScheduler.wake(task);
    return this.#waitScheduler.wait(task, { until, hasLostRace: true });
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
