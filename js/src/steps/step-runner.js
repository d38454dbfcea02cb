// Runs the function of a step that has no outcome yet. Each attempt, which is one call of the function, goes like this:
// 1. Write a start record. Usually the function need not wait for that append.
// 2. Call the function in a new scope, which numbers the steps inside it, and with its timeout.
// 3. Store the value. After a failure, failed-attempt.js stores the error, or the time of the next attempt.
// 4. Wait until the results that were stored before have reached the agent, because a new host replays them in that
//    order. Then return the outcome.
import { onAbort } from "../platform/abort-signals.js";
import { storeValue } from "../records/step-outcome.js";
import { StepTimeout } from "../runtime/step-timeout.js";
import { AttemptUsage } from "../usage/attempt-usage.js";
import { Attempt } from "./attempt.js";
import { endFailedAttempt, subjectOf } from "./failed-attempt.js";
import { Scope } from "./scope.js";
import { mustStoreStartFirst } from "./write-ahead-start.js";
/** @import { AppendQueue, Execution, Finished, HeldRun, Journal, StepCall } from "../types.js" */
/** @import { ConcurrencySlot } from "./concurrency-slot.js" */
/** @import { DrainGate } from "./drain-gate.js" */
/** @import { RunningFunctions } from "./running-functions.js" */
/** @import { WaitScheduler } from "./wait-scheduler.js" */

/**
 * @typedef {Object} AttemptState one attempt, with all that belongs to it
 * @property {StepCall} stepCall
 * @property {Attempt} attempt
 * @property {Scope} innerScope
 * @property {StepTimeout} [timeout]
 * @property {number} failures of the attempts before it
 * @property {Finished["context"]} [context] what it has changed in the context object of a framework
 * @typedef {Object} End how an attempt has ended, unless it throws
 * @property {unknown} [value]
 * @property {{ until: number, hasSteps: boolean }} [retry] when the next attempt begins, and whether this one had inner
 *   steps
 */

export class StepRunner {
  #execution;
  #heldRun;
  #journal;
  #appendQueue;
  #slot;
  #drainGate;
  #waitScheduler;
  #functions;
  /** Counts the attempts of all steps, to give each a unique id. */
  #attempts = 0;

  /**
   * @param {Object} dependencies
   * @param {Execution} dependencies.execution
   * @param {HeldRun} dependencies.heldRun
   * @param {Journal} dependencies.journal
   * @param {AppendQueue} dependencies.appendQueue
   * @param {ConcurrencySlot} dependencies.slot
   * @param {DrainGate} dependencies.drainGate
   * @param {WaitScheduler} dependencies.waitScheduler
   * @param {RunningFunctions} dependencies.functions
   */
  constructor({ execution, heldRun, journal, appendQueue, slot, drainGate, waitScheduler, functions }) {
    this.#execution = execution;
    this.#heldRun = heldRun;
    this.#journal = journal;
    this.#appendQueue = appendQueue;
    this.#slot = slot;
    this.#drainGate = drainGate;
    this.#waitScheduler = waitScheduler;
    this.#functions = functions;
  }

  /**
   * Calls the function of a step until an attempt stores its outcome.
   * @param {StepCall} stepCall
   * @param {import("./step-starting-point.js").Start} start
   */
  async perform(stepCall, { past, origin, startFields, key: computeKey }) {
    const { name, scope, watch } = stepCall;
    const { clock } = this.#heldRun;
    const pendingKey = computeKey();
    // Continue where earlier hosts have stopped.
    let retryAt = past.untilOf(name, clock);
    let attempt = past.attemptsOf(name) + 1;
    let failures = past.failuresOf(name);
    for (;;) {
      if (retryAt !== undefined) await this.#delay(stepCall, retryAt);
      const end = await this.#drainGate.admit(stepCall, async () => {
        const facts = { key: await pendingKey, number: attempt, failures };
        scope.throwIfStopped();
        if (mustStoreStartFirst(this.#heldRun, this.#journal, this.#appendQueue, stepCall, attempt)) {
          await this.#appendQueue.storeStartRecord(
            name,
            stepCall.repeat ? startFields : { ...startFields, once: true },
          );
        } else {
          this.#appendQueue.defer(this.#appendQueue.startRecord(name, startFields));
        }
        const outer = { parent: scope, name, past, origin, watch, isModelCall: stepCall.streams };
        return this.#attempt(this.#prepare(stepCall, outer, facts));
      });
      if (!end.retry) return end.value;
      retryAt = end.retry.until;
      // The next attempt must see the inner steps that this one has stored.
      if (end.retry.hasSteps) past = past.renewed(await this.#journal.readAgain());
      attempt++;
      failures++;
      startFields = {}; // only the first start record describes the call
    }
  }

  /**
   * Waits for the time of the next attempt.
   * @param {StepCall} stepCall
   * @param {number} until
   */
  async #delay(stepCall, until) {
    const { hurriesWith } = stepCall;
    // A delay that is skipped still goes through the scheduler, which orders it among the other waits that are over.
    const alreadyOver = { at: 0 };
    const wake = () => this.#waitScheduler.wake(stepCall);
    if (hurriesWith?.aborted) await this.#waitScheduler.wait(stepCall, { until }, alreadyOver);
    else await this.#waitScheduler.wait(stepCall, { until }).finally(onAbort(hurriesWith, wake));
  }

  /**
   * Creates the scope, the timeout and the `Attempt` for one call of the function.
   * @param {StepCall} stepCall
   * @param {import("./scope.js").Outer} outer
   * @param {{ key: string, number: number, failures: number }} facts
   * @returns {AttemptState}
   */
  #prepare(stepCall, outer, { key, number, failures }) {
    const { runId, epoch } = this.#heldRun;
    stepCall.scope.throwIfStopped();
    const timeout = stepCall.timeoutMs !== undefined || stepCall.endsWith ? new StepTimeout(stepCall) : undefined;
    const { signal } = timeout ?? stepCall.scope;
    const innerScope = new Scope(this.#execution, signal, outer);
    innerScope.usage = new AttemptUsage(this.#execution.modelCalls, stepCall.name, stepCall.scope.usage);
    const attempt = new Attempt(this.#appendQueue, innerScope, {
      id: `${runId}-${epoch}-${++this.#attempts}`,
      name: stepCall.name,
      toolCallIdsOfRun: this.#journal.toolCalls.ids,
      storedInstructions: this.#journal.storedInstructions,
      key,
      attempt: number,
      signal,
      usage: innerScope.usage,
    });
    return { stepCall, attempt, innerScope, timeout, failures };
  }

  /**
   * Calls the function once, and stores how that ends.
   * @param {AttemptState} state
   * @returns {Promise<End>}
   */
  async #attempt(state) {
    let value;
    try {
      const { probe } = this.#heldRun;
      // A crash test can end this host before or after the function.
      const work = () => this.#callFunction(state);
      value = await (probe?.attempt(state.stepCall, state.attempt, work) ?? work());
      value = await storeValue(this.#appendQueue, subjectOf(state), state.attempt, value);
    } catch (error) {
      return endFailedAttempt(this.#heldRun, this.#appendQueue, state, state.timeout?.failure ?? error);
    } finally {
      this.#functions.forget(state.attempt);
    }
    await state.stepCall.scope.order.live();
    return { value };
  }

  /**
   * Calls the function of a step, and returns its value. It rejects at once when the attempt's signal aborts.
   * @param {AttemptState} state
   */
  async #callFunction(state) {
    const { stepCall, attempt, innerScope, timeout } = state;
    const { name, repeat, work, watch } = stepCall;
    watch?.context.begin(name, repeat);
    this.#functions.beginAttempt(stepCall, attempt);
    try {
      timeout?.start();
      const workInSpan = () =>
        this.#execution.spans.inAttempt(name, () => this.#countUntilReturn(() => work?.(attempt)));
      const value = await innerScope.run(workInSpan);
      timeout?.stop();
      this.#execution.end(innerScope, "returned");
      // The function must have repeated all inner steps that earlier hosts have recorded.
      if (innerScope.hasSteps) await innerScope.order.replayed();
      return value;
    } finally {
      timeout?.stop();
      if (!innerScope.ended) this.#execution.end(innerScope, "failed");
      for (const callback of innerScope.onEnd) callback();
      this.#functions.endAttempt(stepCall);
      attempt.close();
      // The run may have given up its concurrency slot while an inner step waited for a child.
      await this.#slot.take();
      state.context = watch?.context.end(name);
    }
  }

  /** @param {() => unknown} work */
  async #countUntilReturn(work) {
    this.#functions.unreturned.up();
    try {
      return await work();
    } finally {
      this.#functions.unreturned.down();
    }
  }
}
