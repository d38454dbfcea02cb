// The steps that have no function, and only wait for a time, a message or a child. waits.js ends their waits.
import { endingsLevel, jobsLevel } from "../cluster/levels.js";
import { hasCode } from "../errors.js";
import { stepRecord } from "../events.js";
import { isRefusedEvent } from "../lease/held-run.js";
import { serializeEvent } from "../lease/event-batches.js";
import { storeError } from "../records/step-outcome.js";
import { ChildCalls } from "./child-calls.js";
import { Inbox } from "./inbox.js";
import { longNameChars } from "./step-runner.js";
import { endOf } from "./waits.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/**
 * @typedef {Object} Awaited what a step without a function waits for
 * @property {number} [until] the end of a sleep, or of the wait for a message
 * @property {boolean} [inbox]
 * @property {AbortSignal} [signal] ends an inbox
 * @property {Child} [call]
 * @typedef {{ input?: object, agent?: string, limit?: object, metadata?: object, timeoutMs?: number, defer?: { on?:
 *   string[] } }} Child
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
    const stored = scope.past.untilOf(name, clock);
    const until = stored ?? awaited.until;
    const time = until === Infinity ? undefined : until;
    const fields = time === undefined ? begin : { ...begin, until: time, clock: clock.stamp };
    const hasBeginRecord = scope.order.hasCall(name) && time === stored;
    const begun = hasBeginRecord ? undefined : outbox.join(outbox.beginEvent(name, fields));
    try {
      if (call) return await this.#call(task, call, key(), begun);
      await begun;
      if (inbox) return await this.#readInbox(task, until);
      await waits.wait(task, { until });
      return await this.#store(task, { value: null });
    } catch (error) {
      if (!isRefusedEvent(error) && !(call && hasCode(error, "upgrade_pending"))) throw error;
      const record = await storeError(outbox, task, undefined, error);
      await scope.order.live();
      return record;
    }
  }

  /**
   * Rejects if a node would not know an option of a child.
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
    // A deferred child need not wait for the start record: it does nothing yet, and a new host has the same key. Only
    // the run after a reopened interrupt takes the key from the record.
    const needsBegin = !call.defer || journal.mayResume || task.name.length > longNameChars;
    const starting = Promise.all([keyPromise, needsBegin && begun, this.#needLevel(call)]).then(([key]) => {
      task.scope.throwIfStopped();
      return this.#calls.start(key, call);
    });
    const [started] = await waits.look(Promise.all([starting, begun]));
    if (call.defer)
      return this.#store(
        task,
        typeof started.error === "string" ? { error: started.error, cause: started.cause } : { value: null },
      );
    const { child = started } = await waits.wait(
      task,
      { call: started.key },
      started.ended ? endOf(started, clock) : undefined,
    );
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
    const { audience } = task;
    const signal = task.awaited?.signal;
    while (!signal?.aborted) {
      const inputs = await waits.look(this.#inbox.take(task));
      if (inputs?.length) {
        await task.scope.order.live();
        return { step: task.name, value: inputs };
      }
      if (until === undefined || signal?.aborted || audience?.hasWon) break;
      const isUnheard = !inputs; // there are messages, but the agent does not wait for them
      if (isUnheard && audience?.hasChanged) continue;
      if (audience) {
        audience.onChange = () => {
          if (isUnheard) waits.wake(task);
        };
      }
      const end = await waits.wait(task, isUnheard ? { until, unheard: true } : { until, message: true });
      if (!end.message) break;
    }
    task.isDecided = !signal?.aborted;
    if (task.isDecided) return this.#store(task, { value: [] });
    task.scope.throwIfStopped();
    await outbox.join(serializeEvent(stepRecord({ cancelled: task.name })));
    throw signal?.reason;
  }

  /**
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
