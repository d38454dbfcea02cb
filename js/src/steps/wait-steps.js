// Performs the steps that have no function: `sleep` waits for a time, `inbox` for user messages, and `call` for a child
// run. `defer` only creates a child. Each of them writes a start record, waits, and stores its outcome. The start
// record has the deadline, so a new host does not begin the wait anew.
//
// A `task` is one call of a step, and its `scope` is the calling code: the agent, or the function of another step.
import { hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { isRefusedEvent } from "../lease/held-run-errors.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { storeError } from "../records/failed-step-outcome.js";
import { ChildStep } from "./child-step.js";
import { InboxStep } from "./inbox-step.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/**
 * @typedef {Object} Awaited what a step without a function waits for
 * @property {number} [until] the end of a sleep, or of the wait for a message
 * @property {boolean} [inbox]
 * @property {AbortSignal} [signal] the AbortSignal with which the agent can end an inbox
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

/** @typedef {(task: Task, outcome: Omit<Finished, "step">) => Promise<Finished>} StoreOutcome */

/** Performs `sleep`, `inbox`, `call` and `defer`. */
export class WaitSteps {
  #parts;
  #childStep;
  #inboxStep;

  /** @param {Parts} parts the objects that all steps of the run share, such as the queue of its appends (`outbox`) */
  constructor(parts) {
    this.#parts = parts;
    const store = this.#store.bind(this);
    this.#childStep = new ChildStep(parts, store);
    this.#inboxStep = new InboxStep(parts, store);
  }

  /**
   * Waits, stores the outcome, and returns its record.
   * @param {Task} task
   * @param {Awaited} awaited
   * @param {import("./step-starting-point.js").Start} start `begin` has the start record's fields, and `key` computes
   *   the step's idempotency key
   * @returns {Promise<Finished>}
   */
  async perform(task, awaited, { begin, key }) {
    const { outbox, waits } = this.#parts;
    const { until, startRecordStored } = this.#begin(task, awaited, begin);
    try {
      if (awaited.call) return await this.#childStep.perform(task, awaited.call, key(), startRecordStored);
      await startRecordStored;
      if (awaited.inbox) return await this.#inboxStep.perform(task, until);
      await waits.wait(task, { until });
      return await this.#store(task, { value: null });
    } catch (error) {
      if (!failsOnlyTheStep(error, awaited)) throw error;
      const record = await storeError(outbox, task, undefined, error); // no function has run, so there is no attempt
      await task.scope.order.live();
      return record;
    }
  }

  /**
   * Finds the deadline, and writes the start record, unless an earlier host has stored one with the same deadline.
   * @param {Task} task
   * @param {Awaited} awaited
   * @param {object} beginFields
   * @returns {{ until?: number, startRecordStored?: Promise<void> }}
   */
  #begin({ name, scope }, awaited, beginFields) {
    const { heldRun, outbox } = this.#parts;
    const { clock } = heldRun;
    const untilOfEarlierHost = scope.past.untilOf(name, clock);
    const until = untilOfEarlierHost ?? awaited.until;
    // JSON has no Infinity, so an endless wait stores no deadline.
    const untilToStore = until === Infinity ? undefined : until;
    // `clock.stamp` lets a host with another clock convert the deadline.
    const fields =
      untilToStore === undefined ? beginFields : { ...beginFields, until: untilToStore, clock: clock.stamp };
    const hasStartRecord = scope.order.hasCall(name) && untilToStore === untilOfEarlierHost;
    if (hasStartRecord) return { until };
    return { until, startRecordStored: outbox.join(outbox.beginEvent(name, fields)) };
  }

  /**
   * Stores the outcome of a step. It returns the record when all results that were stored earlier have reached the
   * scope's code (`order.live`). So that code gets the results in the order of the log, as it will on a new host.
   * @param {Task} task
   * @param {Omit<Finished, "step">} outcome
   */
  async #store({ name, scope }, outcome) {
    const record = { step: name, ...outcome };
    await this.#parts.outbox.join(serializeEvent(stepRecord(record)));
    await scope.order.live();
    return record;
  }
}

/**
 * Reports whether an error is stored as the failure of the step, which the agent can catch. That is so if the log has
 * rejected an event, or if the cluster is too old for an option of a child.
 * @param {unknown} error
 * @param {Awaited} awaited
 */
const failsOnlyTheStep = (error, { call }) => isRefusedEvent(error) || (call && hasCode(error, "upgrade_pending"));
