// The `inbox` step, with which an open run takes the messages of the runs that are queued behind it in its thread.
import { hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { serializeEvent } from "../lease/event-batches.js";
import { turn } from "../platform/timers.js";
import { onAbort } from "../platform/abort-signals.js";
import { warnOnce } from "../warnings.js";
import { Abandoned } from "./errors.js";
/** @import { HeldRun, Outbox, Task } from "../types.js" */

/** Thrown if the agent no longer waits for an inbox. */
class NotAwaited extends Error {}

/** Takes the messages of the runs that are queued behind a run, for one step after another. */
export class Inbox {
  #heldRun;
  #outbox;
  /** @type {Promise<unknown>} */
  #last = Promise.resolve();

  /**
   * @param {HeldRun} heldRun
   * @param {Outbox} outbox
   */
  constructor(heldRun, outbox) {
    this.#heldRun = heldRun;
    this.#outbox = outbox;
  }

  /**
   * Stores the queued messages and the record of a step in one append, which also ends the queued runs. It returns
   * their inputs, or an empty list if none is queued. If the agent no longer waits, it stores nothing and returns
   * undefined.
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
    let refused;
    for (;;) {
      const { inputs, events } = await this.#heldRun.request("/inbox", { json: {} });
      if (!inputs?.length) return [];
      try {
        await this.#outbox.storeUnchecked(async () => {
          await throwUnlessAwaited(task);
          return [...events, serializeEvent(stepRecord({ step: task.name, value: inputs }))];
        });
        return inputs;
      } catch (error) {
        task.isDecided = false;
        if (error instanceof NotAwaited) return undefined;
        // One of the runs may have been cancelled since the response. So try again, unless the same events were
        // refused.
        if (!hasCode(error, "invalid_event") || refused === events.join()) throw error;
        refused = events.join();
      }
    }
  }
}

/**
 * Throws if the agent no longer waits for an inbox. The agent first gets time to use the stored results. It may then
 * return, or go on with another winner of a race, and nobody would reply to the messages.
 * @param {Task} task
 */
async function throwUnlessAwaited(task) {
  await turn();
  await task.scope.order.handedOver;
  await turn();
  task.scope.throwIfStopped();
  if (task.scope.abandons(task)) throw new Abandoned();
  task.isDecided = task.audience?.wants() ?? !task.awaited?.signal?.aborted;
  if (task.isDecided) return;
  if (task.audience)
    warnOnce(
      `the inbox ${task.name} holds a message back, because it seems to have lost a race. Give it a signal, which says how long it listens.`,
      "a lost inbox",
    );
  throw new NotAwaited();
}

/**
 * Rejects when the signal of an inbox aborts, unless the inbox has a result. It does not wait for the log, so the agent
 * goes on at the same point on each host.
 * @param {Task} task
 * @param {AbortSignal} signal
 * @param {Promise<unknown>} outcome
 * @param {import("./waits.js").Waits} waits
 */
export function endingWith(task, signal, outcome, waits) {
  const { scope, name } = task;
  const ready = scope.ready();
  return new Promise((resolve, reject) => {
    const abort = () =>
      void ready.then(() => {
        waits.wake(task);
        if (!task.isDecided && !scope.past.recordOf(name)) reject(signal.reason);
      }, reject);
    void outcome.then(resolve, reject).finally(onAbort(signal, abort));
  });
}

/**
 * Ends an inbox that an earlier host has aborted, if this host does not do that during its replay.
 * @param {Task} task
 */
export async function abortedEarlier({ scope }) {
  await scope.order.replayed().then(turn);
  throw new DOMException("The inbox was aborted on an earlier host.", "AbortError");
}
