// Performs the steps that have no function: `sleep` waits for a time, `inbox` for user messages, and `call` for a child
// run. `defer` only creates a child. Each of them writes a start record, waits, and stores its outcome. The start
// record has the deadline, so a new host does not begin the wait anew.
//
// The timers and the polling are in wait-scheduler.js. `scope.order.live()` makes results reach the agent in their
// stored order.
import { endingsLevel, jobsLevel } from "../cluster/levels.js";
import { hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { isRefusedEvent } from "../lease/held-run.js";
import { serializeEvent } from "../lease/append-size-limits.js";
import { storeError } from "../records/step-outcome.js";
import { ChildCalls } from "./child-calls.js";
import { Inbox } from "./inbox.js";
import { longNameChars } from "./step-runner.js";
import { endOf } from "./wait-scheduler.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/**
 * @typedef {Object} Awaited what a step without a function waits for
 * @property {number} [until] the end of a sleep, or of the wait for a message
 * @property {boolean} [inbox]
 * @property {AbortSignal} [signal] ends an inbox
 * @property {Child} [call]
 * @typedef {Object} Child the input and the options of a child run
 * @property {object} [input]
 * @property {string} [agent]
 * @property {object} [limit]
 * @property {object} [metadata]
 * @property {number} [timeoutMs]
 * @property {{ on?: string[] }} [defer]
 */

/** Performs `sleep`, `inbox`, `call` and `defer`. */
export class WaitSteps {
  #parts;
  #calls;
  #inbox;

  /** @param {Parts} parts */
  constructor(parts) {
    this.#parts = parts;
    this.#calls = new ChildCalls(parts.heldRun);
    this.#inbox = new Inbox(parts.heldRun, parts.outbox);
  }

  /**
   * Waits, and stores the outcome. It returns the record when it is its turn.
   * @param {Task} task
   * @param {Awaited} awaited
   * @param {import("./function-step.js").Start} start
   * @returns {Promise<Finished>}
   */
  async perform(task, { inbox, call, ...awaited }, { begin, key }) {
    const { name, scope } = task;
    const { heldRun, outbox, waits } = this.#parts;
    const { clock } = heldRun;

    // The deadline of an earlier host wins. JSON has no Infinity, so an endless wait stores no deadline.
    const storedUntil = scope.past.untilOf(name, clock);
    const until = storedUntil ?? awaited.until;
    const finiteUntil = until === Infinity ? undefined : until;
    const fields = finiteUntil === undefined ? begin : { ...begin, until: finiteUntil, clock: clock.stamp };
    // Write a start record, unless an earlier host has stored one with the same deadline.
    const hasBeginRecord = scope.order.hasCall(name) && finiteUntil === storedUntil;
    const begun = hasBeginRecord ? undefined : outbox.join(outbox.beginEvent(name, fields));
    try {
      if (call) return await this.#call(task, call, key(), begun);
      await begun;
      if (inbox) return await this.#readInbox(task, until);
      await waits.wait(task, { until });
      return await this.#store(task, { value: null });
    } catch (error) {
      // A rejected event, or an option of a child that the cluster is too old for, fails only this step.
      if (!isRefusedEvent(error) && !(call && hasCode(error, "upgrade_pending"))) throw error;
      const record = await storeError(outbox, task, undefined, error);
      await scope.order.live();
      return record;
    }
  }

  /**
   * Rejects if the cluster is too old for an option of a child.
   * @param {Child} call
   */
  #needLevel({ defer, timeoutMs, metadata }) {
    const { heldRun, level } = this.#parts;
    if (metadata) return level.need(jobsLevel, "the metadata of a child", heldRun.signal, Infinity);
    if (!defer && timeoutMs === undefined) return undefined;
    return level.need(endingsLevel, defer ? "defer" : "timeoutMs of call", heldRun.signal, Infinity);
  }

  /**
   * Creates a child. Unless it is deferred, the step waits for its end.
   * @param {Task} task
   * @param {Child} call
   * @param {Promise<string>} keyPromise
   * @param {Promise<unknown> | undefined} begun resolves when the start record is in the log
   */
  async #call(task, call, keyPromise, begun) {
    const { heldRun, journal, tenant, waits } = this.#parts;
    const { clock } = heldRun;
    // A deferred child can be created before the start record is stored: it does nothing yet, and a new host computes
    // the same idempotency key. But a run that resumes the same interrupt again needs the record to find that key.
    const needsBegin = !call.defer || journal.mayResume || task.name.length > longNameChars;
    // Create the child. `waits.look` delays the end of other waits meanwhile, because the child may have ended first.
    const starting = Promise.all([keyPromise, needsBegin && begun, this.#needLevel(call)]).then(([key]) => {
      task.scope.throwIfStopped();
      return this.#calls.start(key, call);
    });
    const [started] = await waits.look(Promise.all([starting, begun]));

    // A deferred child runs later, so the step only stores whether it was created.
    if (call.defer)
      return this.#store(
        task,
        typeof started.error === "string" ? { error: started.error, cause: started.cause } : { value: null },
      );
    // If the child had ended already, the wait is over at once.
    const { child = started } = await waits.wait(
      task,
      { call: started.key },
      started.ended ? endOf(started, clock) : undefined,
    );
    // Store how the child has ended. `inProgram` converts its id to the form that the program uses.
    const { value = null, error, cause, code, runId } = child;
    return this.#store(
      task,
      typeof error === "string" ? { error, cause, code, runId: tenant.inProgram(runId) } : { value },
    );
  }

  /**
   * Reads the inbox until it has messages, its time is over, or its signal aborts.
   * @param {Task} task
   * @param {number | undefined} until
   */
  async #readInbox(task, until) {
    const { outbox, waits } = this.#parts;
    // For an inbox without a signal, `audience` tracks whether the agent still waits, or the inbox has lost a race.
    const { audience } = task;
    const signal = task.awaited?.signal;
    while (!signal?.aborted) {
      const inputs = await waits.look(this.#inbox.take(task));
      if (inputs?.length) {
        await task.scope.order.live();
        return { step: task.name, value: inputs };
      }
      // Nothing was taken. Stop if the inbox has no time to wait, was aborted, or has already won a race.
      if (until === undefined || signal?.aborted || audience?.hasWon) break;
      const isUnheard = !inputs; // there are messages, but the agent does not wait for them
      // The agent may have begun to wait again during the request, so try again at once.
      if (isUnheard && audience?.hasChanged) continue;
      if (audience) {
        audience.onChange = () => {
          if (isUnheard) waits.wake(task);
        };
      }
      // Wait for the deadline or a message. If messages are queued already, wait for the agent to listen instead.
      const end = await waits.wait(task, isUnheard ? { until, unheard: true } : { until, message: true });
      if (!end.message) break;
    }

    // The inbox ends without messages: with an empty list, or as cancelled if its signal has aborted.
    task.isDecided = !signal?.aborted;
    if (task.isDecided) return this.#store(task, { value: [] });
    task.scope.throwIfStopped();
    await outbox.join(serializeEvent(stepRecord({ cancelled: task.name })));
    throw signal?.reason;
  }

  /**
   * Stores the outcome of a step, and returns its record when the agent may get it.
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
