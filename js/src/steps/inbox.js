// If a user sends messages while a run works, each becomes a run that is queued in the thread. With the step `inbox`,
// the working run takes those messages, which ends the queued runs.
//
// Taking cannot be undone, so a message is taken only if the agent still waits for it. The agent may have aborted the
// inbox with an AbortSignal (its option `signal`), or returned. inbox-race-check.js deals with races.
import { hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { turn } from "../platform/timers.js";
import { onAbort } from "../platform/abort-signals.js";
import { Abandoned } from "./errors.js";
/** @import { AppendQueue, HeldRun, StepCall } from "../types.js" */

/** Thrown if the agent no longer waits for an inbox. */
class NotAwaited extends Error {}

/** Takes the messages of the runs that are queued behind a run, for one step after another. */
export class Inbox {
  #heldRun;
  #appendQueue;
  /**
   * Resolves when the last call of `take` has ended.
   * @type {Promise<unknown>}
   */
  #queueEnd = Promise.resolve();

  /**
   * @param {HeldRun} heldRun
   * @param {AppendQueue} appendQueue
   */
  constructor(heldRun, appendQueue) {
    this.#heldRun = heldRun;
    this.#appendQueue = appendQueue;
  }

  /**
   * Stores the queued messages and the record of a step in one append, which also ends the queued runs. It returns
   * their inputs, or an empty list if none is queued. If the agent no longer waits, it stores nothing and returns
   * undefined.
   * @param {StepCall} stepCall
   */
  take(stepCall) {
    const inputs = this.#queueEnd.then(() => this.#take(stepCall));
    this.#queueEnd = inputs.catch(() => {});
    return inputs;
  }

  /**
   * @param {StepCall} stepCall
   * @returns {Promise<unknown[] | undefined>}
   */
  async #take(stepCall) {
    let rejectedEvents;
    for (;;) {
      // This request only reads. `events` are the events that end the queued runs when they are appended.
      const { inputs, events } = await this.#heldRun.request("/inbox", { json: {} });
      if (!inputs?.length) return [];
      try {
        await this.#appendQueue.storeUnchecked(async () => {
          await throwUnlessAwaited(stepCall);
          return [...events, serializeEvent(stepRecord({ step: stepCall.name, value: inputs }))];
        });
        return inputs;
      } catch (error) {
        // Nothing was stored, so an abort counts again.
        stepCall.isDecided = false;
        if (error instanceof NotAwaited) return undefined;
        // One of the queued runs may have been cancelled since the response. So try again, unless the log has rejected
        // the same events before.
        if (!hasCode(error, "invalid_event") || rejectedEvents === events.join()) throw error;
        rejectedEvents = events.join();
      }
    }
  }
}

/**
 * Throws if the agent no longer waits for an inbox. It first lets the agent react to the results of its other steps,
 * because one of them may win a race against the inbox, or make the agent return.
 * @param {StepCall} stepCall
 */
async function throwUnlessAwaited(stepCall) {
  await turn();
  await stepCall.scope.order.handedOver;
  await turn();
  stepCall.scope.throwIfStopped();
  // The code that has called the inbox has returned or thrown, so nobody would get the messages.
  if (stepCall.scope.abandons(stepCall)) throw new Abandoned();
  if (stepCall.mayHaveLost || stepCall.awaited?.signal?.aborted) throw new NotAwaited();
  stepCall.isDecided = true;
}

/**
 * Returns the outcome of an inbox, but rejects when its signal aborts before it has a result. The rejection does not
 * wait for the log, so the agent continues at the same point on each host.
 * @param {StepCall} stepCall
 * @param {AbortSignal} signal
 * @param {Promise<unknown>} outcome
 * @param {import("./wait-scheduler.js").WaitScheduler} waitScheduler
 */
export function rejectingOnAbort(stepCall, signal, outcome, waitScheduler) {
  const { scope, name } = stepCall;
  const ready = scope.ready();
  return new Promise((resolve, reject) => {
    const abort = () =>
      void ready.then(() => {
        // End the step's wait for a message, so that the step sees the abort.
        waitScheduler.wake(stepCall);
        // The abort comes too late if the result is on its way to the log, or an earlier host has stored it.
        if (!stepCall.isDecided && !scope.past.recordOf(name)) reject(signal.reason);
      }, reject);
    void outcome.then(resolve, reject).finally(onAbort(signal, abort));
  });
}

/**
 * Rejects for an inbox that was aborted on an earlier host. It waits for the end of the replay first, so that the
 * agent's own signal can abort the inbox before that.
 * @param {StepCall} stepCall
 */
export async function rejectAsAbortedEarlier({ scope }) {
  await scope.order.replayed().then(turn);
  throw new DOMException("The inbox was aborted on an earlier host.", "AbortError");
}
