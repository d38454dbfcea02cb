// `run.inbox("reply", { waitMs: 60_000 })` returns the user messages that are queued behind the run. If none is queued,
// it waits for one, until its deadline or until its AbortSignal aborts.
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
    const { name, scope } = stepCall;
    while (!isAborted(stepCall)) {
      // A queued message must win a race against a later timeout.
      const inputs = await this.#waitScheduler.pauseDuring(this.#inbox.take(stepCall));
      if (inputs?.length) {
        await scope.order.live(); // `take` has stored the record, and earlier results reach the agent first
        return { step: name, value: inputs };
      }
      const isAwaited = inputs !== undefined && !isAborted(stepCall);
      if (until === undefined || !isAwaited) break;
      const end = await this.#waitScheduler.wait(stepCall, { until, message: true });
      const isDeadline = !end.message;
      if (isDeadline) break;
    }

    stepCall.isDecided = !isAborted(stepCall);
    if (stepCall.isDecided) return storeWaitOutcome(this.#appendQueue, stepCall, { value: [] });
    scope.throwIfStopped();
    await this.#appendQueue.join(serializeEvent(stepRecord({ cancelled: name })));
    throw stepCall.awaited?.signal?.reason;
  }
}

/** @param {StepCall} stepCall */
const isAborted = ({ awaited }) => awaited?.signal?.aborted;
