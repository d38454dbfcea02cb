// Performs the steps that have no function: `sleep` waits for a time, `inbox` for user messages, and `call` for a child
// run. `defer` only creates a child. Each of them writes a start record, waits, and stores its outcome. The start
// record has the deadline, so a new host does not begin the wait anew.
import { isRefusedEvent } from "../lease/held-run-errors.js";
import { storeError } from "../records/failed-step-outcome.js";
import { rejectingOnAbort } from "./inbox.js";
import { storeWaitOutcome } from "./wait-outcome.js";
/** @import { AppendQueue, Clock, Finished, StepCall } from "../types.js" */
/** @import { ChildStep } from "./child-step.js" */
/** @import { DrainGate } from "./drain-gate.js" */
/** @import { InboxStep } from "./inbox-step.js" */
/** @import { Start } from "./step-starting-point.js" */
/** @import { WaitScheduler } from "./wait-scheduler.js" */

/**
 * @typedef {Object} Awaited what a step without a function waits for
 * @property {number} [until] the end of a sleep, or of the wait for a message
 * @property {boolean} [inbox]
 * @property {AbortSignal} [signal] the AbortSignal with which the agent can end an inbox
 * @property {boolean} [polls] the inbox waits only briefly
 * @property {ChildOptions} [call]
 */

/**
 * @typedef {Object} ChildOptions the input and the options of a child run
 * @property {object} [input]
 * @property {string} [agent]
 * @property {object} [limit]
 * @property {object} [metadata]
 * @property {number} [timeoutMs]
 * @property {{ on?: string[] }} [defer]
 */

export class WaitSteps {
  #clock;
  #appendQueue;
  #drainGate;
  #waitScheduler;
  #childStep;
  #inboxStep;

  /**
   * @param {Object} dependencies
   * @param {Clock} dependencies.clock
   * @param {AppendQueue} dependencies.appendQueue
   * @param {DrainGate} dependencies.drainGate
   * @param {WaitScheduler} dependencies.waitScheduler
   * @param {ChildStep} dependencies.childStep
   * @param {InboxStep} dependencies.inboxStep
   */
  constructor({ clock, appendQueue, drainGate, waitScheduler, childStep, inboxStep }) {
    this.#clock = clock;
    this.#appendQueue = appendQueue;
    this.#drainGate = drainGate;
    this.#waitScheduler = waitScheduler;
    this.#childStep = childStep;
    this.#inboxStep = inboxStep;
  }

  /**
   * Waits, stores the outcome, and returns its record.
   * @param {StepCall} stepCall
   * @param {Awaited} awaited
   * @param {Start} start
   */
  perform(stepCall, awaited, start) {
    return this.#drainGate.admit(stepCall, () => this.#waitAndStore(stepCall, awaited, start));
  }

  /**
   * Returns the outcome of a step as its caller gets it. That of an inbox also rejects when its signal aborts.
   * @param {StepCall} stepCall
   * @param {Promise<unknown>} outcome
   */
  abortable(stepCall, outcome) {
    const signal = stepCall.awaited?.signal;
    return signal ? rejectingOnAbort(stepCall, signal, outcome, this.#waitScheduler) : outcome;
  }

  /**
   * @param {StepCall} stepCall
   * @param {Awaited} awaited
   * @param {Start} start
   * @returns {Promise<Finished>}
   */
  async #waitAndStore(stepCall, awaited, { startFields, key }) {
    const { until, startRecord } = this.#begin(stepCall, awaited, startFields);
    try {
      if (awaited.call?.defer) return await this.#childStep.defer(stepCall, awaited.call, key(), startRecord);
      const startRecordStored = startRecord === undefined ? undefined : this.#appendQueue.join(startRecord);
      if (awaited.call) return await this.#childStep.call(stepCall, awaited.call, key(), startRecordStored);
      await startRecordStored;
      if (awaited.inbox) return await this.#inboxStep.perform(stepCall, until);
      await this.#waitScheduler.wait(stepCall, { until });
      return await storeWaitOutcome(this.#appendQueue, stepCall, { value: null });
    } catch (error) {
      // If the log has rejected an event, only the step fails, and the agent can catch that.
      if (!isRefusedEvent(error)) throw error;
      const record = await storeError(this.#appendQueue, stepCall, undefined, error); // no function has run, so there is no attempt
      await stepCall.scope.order.live();
      return record;
    }
  }

  /**
   * Finds the deadline, and makes the start record, unless an earlier host has stored one with the same deadline.
   * @param {StepCall} stepCall
   * @param {Awaited} awaited
   * @param {object} startFields
   * @returns {{ until?: number, startRecord?: string }}
   */
  #begin({ name, scope }, awaited, startFields) {
    const untilOfEarlierHost = scope.past.untilOf(name, this.#clock);
    const until = untilOfEarlierHost ?? awaited.until;
    // JSON has no Infinity, so an endless wait stores no deadline.
    const untilToStore = until === Infinity ? undefined : until;
    // `clock.stamp` lets a host with another clock convert the deadline.
    const fields =
      untilToStore === undefined ? startFields : { ...startFields, until: untilToStore, clock: this.#clock.stamp };
    const hasStartRecord = scope.order.hasCall(name) && untilToStore === untilOfEarlierHost;
    if (hasStartRecord) return { until };
    return { until, startRecord: this.#appendQueue.startRecord(name, fields) };
  }
}
