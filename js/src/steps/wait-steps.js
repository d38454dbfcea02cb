// Performs the steps that have no function: `sleep` waits for a time, `inbox` for user messages, and `call` for a child
// run. `defer` only creates a child. Each of them writes a start record, waits, and stores its outcome. The start
// record has the deadline, so a new host does not begin the wait anew.
//
// The file uses these parts of the run's execution, which it gets in one object (`Parts`, see execution.js):
// - `outbox` is the queue of the run's appends. `outbox.join(event)` writes one event, which may share an append with
//   other events, and resolves when the event is in the log.
// - `waits` (wait-scheduler.js) has the timers and the polling. `waits.wait` resolves when a wait is over.
//   `waits.look(request)` awaits a request that may show that this step's wait is over already. Meanwhile, no other
//   wait resolves, so that the wait that really ended first wins a race.
// - `journal` has what earlier hosts have stored, and `level` checks which features the cluster has.
//
// A `task` is one call of a step, and its `scope` is the calling code: the agent, or the function of another step.
// After storing an outcome, a step awaits `scope.order.live()`. That resolves when all results that were stored earlier
// have reached the scope's code. So the code gets the results in the order of the log, as it will on a new host.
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
 * @property {AbortSignal} [signal] the AbortSignal with which the agent can end an inbox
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
   * @param {import("./replay-or-run.js").Start} start
   * @returns {Promise<Finished>}
   */
  async perform(task, { inbox, call, ...awaited }, { begin, key }) {
    const { name, scope } = task;
    const { heldRun, outbox, waits } = this.#parts;
    const { clock } = heldRun;

    // The deadline of an earlier host (`scope.past`) wins. JSON has no Infinity, so an endless wait stores no deadline.
    const storedUntil = scope.past.untilOf(name, clock);
    const until = storedUntil ?? awaited.until;
    const finiteUntil = until === Infinity ? undefined : until;
    // `clock.stamp` lets a host with another clock convert the deadline.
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
    // the same idempotency key. But if this run may be resuming an interrupt (`mayResume`), a later run that resumes it
    // again needs the record to find that key. And the log may reject the record of a very long name.
    const needsBegin = !call.defer || journal.mayResume || task.name.length > longNameChars;
    // Create the child. The response says whether an earlier host has created it already, and whether it has ended.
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
   * Reads the inbox until it has messages, its time is over, or its AbortSignal aborts.
   * @param {Task} task
   * @param {number | undefined} until
   */
  async #readInbox(task, until) {
    const { outbox, waits } = this.#parts;
    // An inbox that has lost a `Promise.race` must take no messages, because nobody would read them. If the agent has
    // passed no AbortSignal to say so, `audience` (lost-race-detection.js) finds out whether any code still awaits it.
    const { audience } = task;
    const signal = task.awaited?.signal;
    while (!signal?.aborted) {
      // `take` has three kinds of result:
      // - a list with inputs: it has taken these messages, and has stored the step's record with them.
      // - an empty list: no message is queued.
      // - undefined: messages are queued, but the agent does not await this inbox now, so they stay in the queue.
      const inputs = await waits.look(this.#inbox.take(task));
      if (inputs?.length) {
        await task.scope.order.live();
        return { step: task.name, value: inputs };
      }
      // Nothing was taken. Stop if the inbox has no time to wait, or was aborted. Also stop after `hasWon`: an earlier
      // `take` has made this inbox the winner of its race, and then could not store the messages, for example because
      // they were cancelled. No other step can end that race any more, so the inbox must return now.
      if (until === undefined || signal?.aborted || audience?.hasWon) break;
      const isUnheard = !inputs; // the third kind of result: messages are queued, but nobody awaits them
      // `hasChanged` says that the agent may have begun to await the inbox again during the request. So try again now.
      if (isUnheard && audience?.hasChanged) continue;
      // If the agent does so later, `waits.wake` ends the wait below as a message would, and the loop tries again.
      if (audience) {
        audience.onChange = () => {
          if (isUnheard) waits.wake(task);
        };
      }
      // Wait for the deadline or a message. If messages are queued already, they would end the wait at once. So an
      // `unheard` wait ends only at the deadline, or with the `wake` above.
      const end = await waits.wait(task, isUnheard ? { until, unheard: true } : { until, message: true });
      if (!end.message) break;
    }

    // The inbox ends without messages: with an empty list, or as cancelled if its AbortSignal has aborted.
    // `isDecided` tells `endingWith` (inbox.js) that the result is being stored, so that it ignores a later abort.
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
