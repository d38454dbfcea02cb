// `run.inbox("reply", { waitMs: 60_000 })` returns the user messages that are queued behind the run. If none is queued,
// it waits for one, until its deadline or until its AbortSignal aborts.
//
// In `Promise.race([inbox, sleep])`, the sleep can win. The inbox must then take no messages, because nobody would read
// them. But it stays open, because the agent may await it again.
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { storeWaitOutcome } from "./wait-outcome.js";
/** @import { AppendQueue, StepCall } from "../types.js" */
/** @import { Inbox } from "./inbox.js" */
/** @import { WaitScheduler } from "./wait-scheduler.js" */

/** Performs the inbox steps of one run. */
export class InboxStep {
  #inbox;
  #appendQueue;
  #waitScheduler;

  /**
   * @param {Inbox} inbox
   * @param {AppendQueue} appendQueue
   * @param {WaitScheduler} waitScheduler
   */
  constructor(inbox, appendQueue, waitScheduler) {
    this.#inbox = inbox;
    this.#appendQueue = appendQueue;
    this.#waitScheduler = waitScheduler;
  }

  /**
   * Returns the stored record of the step, with the messages or an empty list. It rejects if the signal has aborted.
   * @param {StepCall} stepCall
   * @param {number | undefined} until the deadline. Without one, the step does not wait
   */
  async perform(stepCall, until) {
    const { name, scope, consumers } = stepCall;
    while (!isAborted(stepCall)) {
      // A queued message must win a race against a later timeout.
      const inputs = await this.#waitScheduler.pauseDuring(this.#inbox.take(stepCall));
      if (inputs?.length) {
        await scope.order.live(); // `take` has stored the record, and earlier results reach the agent first
        return { step: name, value: inputs };
      }
      if (until === undefined || isAborted(stepCall) || hasWonRace(consumers)) break;

      const isAwaitedByNobody = inputs === undefined;
      const mayBeAwaitedAgain = consumers?.hasChanged;
      if (isAwaitedByNobody && mayBeAwaitedAgain) continue;
      const end = await (isAwaitedByNobody
        ? this.#waitUntilAwaited(stepCall, until)
        : this.#waitForMessage(stepCall, until));
      const isDeadline = !end.message;
      if (isDeadline) break;
    }

    stepCall.isDecided = !isAborted(stepCall);
    if (stepCall.isDecided) return storeWaitOutcome(this.#appendQueue, stepCall, { value: [] });
    scope.throwIfStopped();
    await this.#appendQueue.join(serializeEvent(stepRecord({ cancelled: name })));
    throw stepCall.awaited?.signal?.reason;
  }

  /**
   * @param {StepCall} stepCall
   * @param {number} until
   */
  #waitForMessage(stepCall, until) {
    // Remove the wake-up that `#waitUntilAwaited` may have set.
    if (stepCall.consumers) stepCall.consumers.onChange = () => {};
    return this.#waitScheduler.wait(stepCall, { until, message: true });
  }

  /**
   * Waits until the agent may await the inbox again. The queued messages would end `#waitForMessage` at once.
   * @param {StepCall} stepCall
   * @param {number} until
   */
  #waitUntilAwaited(stepCall, until) {
    if (stepCall.consumers) stepCall.consumers.onChange = () => this.#waitScheduler.wake(stepCall);
    return this.#waitScheduler.wait(stepCall, { until, hasLostRace: true });
  }
}

/** @param {StepCall} stepCall */
const isAborted = ({ awaited }) => awaited?.signal?.aborted;

/**
 * An inbox can win its race, and then fail to store the messages, for example because they were cancelled. No other
 * step can end that race any more, so the inbox must return without waiting.
 * @param {StepCall["consumers"]} consumers
 */
const hasWonRace = (consumers) => consumers?.hasWon;
