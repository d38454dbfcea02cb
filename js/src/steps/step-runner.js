// Runs the function of a step that has no outcome yet. Each attempt, which is one call of the function, goes like this:
// 1. Write a start record (`begin`). Usually the function need not wait for that append.
// 2. Call the function in a new scope, which numbers the steps inside it, and with its timeout.
// 3. Store the value. After a failure, failed-attempt.js stores the error, or the time of the next attempt.
// 4. Wait until the results that were stored before have reached the agent (`order.live`), because a new host replays
//    them in that order. Then return the outcome.
//
// A `task` is one call of the step with its options, and its `scope` is the calling code: the agent, or the function of
// another step.
import { onAbort } from "../platform/abort-signals.js";
import { storeValue } from "../records/step-outcome.js";
import { StepTimeout } from "../runtime/step-timeout.js";
import { Attempt } from "./attempt.js";
import { endFailedAttempt, subjectOf } from "./failed-attempt.js";
import { Scope } from "./scope.js";
import { mustStoreStartFirst } from "./write-ahead-start.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/**
 * @typedef {Object} AttemptState one attempt, with all that belongs to it
 * @property {Task} task
 * @property {Attempt} attempt
 * @property {Scope} inner the scope of the step's function
 * @property {StepTimeout} [timeout]
 * @property {number} failures of the attempts before it
 * @property {Finished["context"]} [context] what it has changed in the context object of a framework
 * @typedef {Object} End how an attempt has ended, unless it throws
 * @property {unknown} [value]
 * @property {{ until: number, hasSteps: boolean }} [retry] when the next attempt begins, and whether this one had inner
 *   steps
 */

/** Calls the functions of steps, and stores how each attempt ends. */
export class StepRunner {
  #parts;
  /** Counts the attempts of all steps, to give each a unique id. */
  #attempts = 0;

  /** @param {Parts} parts the objects that all steps of the run share, such as the queue of its appends (`outbox`) */
  constructor(parts) {
    this.#parts = parts;
  }

  /**
   * Calls the function of a step until an attempt stores its outcome.
   * @param {Task} task
   * @param {import("./step-starting-point.js").Start} start
   */
  async perform(task, { past, origin, begin, key: computeKey }) {
    const { name, scope, watch } = task;
    const { drainGate, heldRun, journal, outbox } = this.#parts;
    const { clock } = heldRun;
    const pendingKey = computeKey();
    // Continue where earlier hosts have stopped: `past` has their attempts, and the time of a retry that is due.
    let retryAt = past.untilOf(name, clock);
    let attempt = past.attemptsOf(name) + 1;
    let failures = past.failuresOf(name);
    for (;;) {
      if (retryAt !== undefined) await this.#delay(task, retryAt);
      // Make one attempt. During a drain (a graceful shutdown), `admit` can leave the attempt to the next host.
      const end = await drainGate.admit(task, async () => {
        const facts = { key: await pendingKey, number: attempt, failures };
        scope.throwIfStopped();
        // Usually `defer` sends the start record with the next append. If it would do harm that a crash loses the
        // record, the function waits for it. `once` says in the log that the step must not run again.
        if (mustStoreStartFirst(this.#parts, task, attempt)) {
          await outbox.storeBegin(name, task.repeat ? begin : { ...begin, once: true });
        } else {
          outbox.defer(outbox.beginEvent(name, begin));
        }
        // The inner steps get `origin`, the step of an earlier run that this one continues, and `watch`, which tracks a
        // framework's context object.
        const outer = { parent: scope, name, past, origin, watch, isModelCall: task.streams };
        return this.#attempt(this.#prepare(task, outer, facts));
      });
      if (!end.retry) return end.value;
      retryAt = end.retry.until;
      // The next attempt must see the inner steps that this one has stored.
      if (end.retry.hasSteps) past = past.renewed(await journal.readAgain());
      attempt++;
      failures++;
      begin = {}; // only the first start record describes the call
    }
  }

  /**
   * Waits for the time of the next attempt. The signal `hurriesWith` ends the delay early.
   * @param {Task} task
   * @param {number} until
   */
  async #delay(task, until) {
    const { waits } = this.#parts;
    const { hurriesWith } = task;
    // A delay that is skipped still goes through `waits`, which orders it among the other waits that are over.
    const alreadyOver = { at: 0 };
    if (hurriesWith?.aborted) await waits.wait(task, { until }, alreadyOver);
    else await waits.wait(task, { until }).finally(onAbort(hurriesWith, () => waits.wake(task)));
  }

  /**
   * Creates the scope, the timeout and the `Attempt` for one call of the function.
   * @param {Task} task
   * @param {import("./scope.js").Outer} outer what the new scope knows about this step
   * @param {{ key: string, number: number, failures: number }} facts
   * @returns {AttemptState}
   */
  #prepare(task, outer, { key, number, failures }) {
    const { steps, heldRun, journal, outbox } = this.#parts;
    const { runId, epoch } = heldRun;
    task.scope.throwIfStopped();
    // `endsWith` is an AbortSignal that ends the attempt as a timeout does.
    const timeout = task.timeoutMs !== undefined || task.endsWith ? new StepTimeout(task) : undefined;
    const { signal } = timeout ?? task.scope;
    const inner = new Scope(steps, signal, outer);
    const attempt = new Attempt(outbox, inner, {
      id: `${runId}-${epoch}-${++this.#attempts}`,
      name: task.name,
      calls: journal.toolCalls.ids,
      storedInstructions: journal.storedInstructions,
      key,
      attempt: number,
      signal,
    });
    return { task, attempt, inner, timeout, failures };
  }

  /**
   * Calls the function once, and stores how that ends.
   * @param {AttemptState} state
   * @returns {Promise<End>}
   */
  async #attempt(state) {
    let value;
    try {
      const { probe } = this.#parts.heldRun; // only in a crash test
      // The probe can end this host before or after the function.
      const work = () => this.#parts.functions.call(state);
      value = await (probe?.attempt(state.task, state.attempt, work) ?? work());
      value = await storeValue(this.#parts.outbox, subjectOf(state), state.attempt, value);
    } catch (error) {
      return endFailedAttempt(this.#parts, state, state.timeout?.failure ?? error);
    }
    await state.task.scope.order.live();
    return { value };
  }
}
