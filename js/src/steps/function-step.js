// The first decision about each step that the agent calls: whether a stored outcome stands for it, or its function must
// run. step-runner.js then runs functions, and wait-steps.js performs the steps that only wait.
import { firstRunOf } from "../cluster/history.js";
import { RunlogError } from "../errors.js";
import { digest } from "../platform/digest.js";
import { outcomeOf, storeCopy, storeInterruption } from "../records/step-outcome.js";
import { Abandoned } from "./errors.js";
/** @import { EarlierStep } from "../records/unfinished-steps.js" */
/** @import { Attempt, Finished, Parts, Scope, Usage } from "../types.js" */
/** @import { Awaited } from "./wait-steps.js" */

/**
 * @typedef {Object} Call one call of a step
 * @property {Scope} scope
 * @property {(attempt: Attempt) => unknown} [work]
 * @property {Awaited} [awaited] instead of `work`
 * @property {boolean} repeat
 * @property {import("./retry.js").Retry} [retry]
 * @property {number} [timeoutMs] of each attempt
 * @property {AbortSignal} [endsWith] the attempt times out when it aborts
 * @property {AbortSignal} [hurriesWith] the delay before the next attempt ends when it aborts
 * @property {boolean} [streams] code outside it sees its progress
 * @property {() => void} [onAbandoned] says that the step will never return
 * @property {boolean} [pulled] it only goes on while code outside it reads its progress, and that code can call steps
 * @property {boolean} [doubtful] it may be inside another step, although its scope is not
 * @property {string} [callId] of a tool
 * @property {(value: any) => Usage[]} [usageOf] finds the tokens in a result that an older version has stored
 * @property {import("../context/change-tracker.js").Watch} [watch] tracks the changes of a framework's context object
 * @property {import("../runtime/promise-races.js").InboxConsumers} [audience] who waits for an inbox without a signal
 * @property {boolean} [isDecided] the result of an inbox is on its way to the log
 * @typedef {import("../records/step-outcome.js").Subject & Call} Task
 */

/**
 * @typedef {Object} Start the starting point of a step that has no outcome in this run
 * @property {import("../records/step-history.js").StepHistory} past the step history. If the step continues one of an
 *   earlier
 *   run, it includes the records of that
 * @property {import("./scope.js").Origin} [origin] of that step
 * @property {object} begin the fields of its next `begin`
 * @property {() => Promise<string>} key
 */

/** Decides what a step does: it returns a record, is interrupted, waits, or runs its function. */
export class StepPerformer {
  #parts;

  /**
   * @param {Parts & { runner: import("./step-runner.js").StepRunner, waiter: import("./wait-steps.js").WaitSteps }}
   *   parts
   */
  constructor(parts) {
    this.#parts = parts;
  }

  /**
   * Returns the outcome of a step without a record. It waits until the scope has used its stored results.
   * @param {Task} task
   * @param {object} called what the step's first `begin` says about the call
   */
  async perform(task, called) {
    const { name, scope, awaited } = task;
    const { drainGate, heldRun, slot, runner, waiter } = this.#parts;
    scope.throwIfStopped();
    const earlier = this.#earlierStepOf(task);
    await scope.order.replayed();
    if (heldRun.test?.onlyReads)
      heldRun.stop(new RunlogError("released", "the check has reached the end of the records"));
    await slot.take();
    scope.throwIfStopped();
    if (scope.ended === "retried") throw new Abandoned();
    const start = this.#startOf(task, earlier, called);
    const inherited = start.past.recordOf(name);
    if (inherited) return this.#inheritOutcome(task, start, inherited);
    if (!task.repeat && start.past.isCutOff(name)) return this.#interrupt(task, start, earlier);
    if (awaited) return outcomeOf(await drainGate.admit(task, () => waiter.perform(task, awaited, start)), task);
    return runner.perform(task, start);
  }

  /**
   * Hands over the outcome that an earlier host has stored, when it is its turn.
   * @param {Task} task
   * @param {Finished} record
   * @param {(isFailure: boolean, outcome: unknown) => void} settle
   */
  replay(task, record, settle) {
    if (task.callId !== undefined) this.#parts.journal.earlier.takeTool(task.callId);
    task.scope.order.stored(
      task.name,
      () => {
        let value;
        try {
          task.scope.throwIfStopped();
          value = this.#skip(task, record);
        } catch (error) {
          return settle(true, error);
        }
        settle(false, value);
      },
      record.turn,
    );
  }

  /**
   * Returns the step of an earlier run that this one continues. Some models use the id of a call again.
   * @param {Task} task
   */
  #earlierStepOf({ name, callId, scope }) {
    const { earlier, calls } = this.#parts.journal;
    const step = callId === undefined ? earlier.step(name) : earlier.takeTool(callId);
    if (scope.outer?.origin) return undefined; // the outer step has brought the records of its inner steps
    const isCallOfThisRun = callId !== undefined && calls.has(callId);
    return isCallOfThisRun ? undefined : step;
  }

  /**
   * @param {Task} task
   * @param {EarlierStep | undefined} earlier
   * @param {object} called
   * @returns {Start}
   */
  #startOf({ name, scope, callId, repeat }, earlier, called) {
    // Only tools and steps with `repeat: false` continue an earlier step. Other steps run again, but keep its key.
    const continued = callId !== undefined || !repeat ? earlier : undefined;
    const outer = scope.outer?.origin;
    const origin = outer ? { runId: outer.runId, name: `${outer.name}/${name.slice(scope.prefix.length)}` } : continued;
    const first = origin ?? earlier ?? { runId: firstRunOf(this.#parts.heldRun), name };
    return {
      past: continued ? scope.past.continuing(name, continued) : scope.past,
      origin,
      begin: scope.order.hasCall(name) ? {} : called,
      key: () => digest(`${first.runId}\0${first.name}`),
    };
  }

  /**
   * Stores and returns the outcome that the step has had in an earlier run.
   * @param {Task} task
   * @param {Start} start
   * @param {Finished} inherited
   */
  async #inheritOutcome(task, { begin }, inherited) {
    const record = await storeCopy(this.#parts.outbox, begin, inherited);
    await task.scope.order.live();
    return this.#skip(task, record);
  }

  /**
   * Ends a step that was cut off and must not run again.
   * @param {Task} task
   * @param {Start} start
   * @param {EarlierStep | undefined} earlier
   */
  async #interrupt(task, { begin }, earlier) {
    const { name, scope, call } = task;
    const { outbox } = this.#parts;
    if (scope.past.attemptsOf(name) === 0) await outbox.storeBegin(name, begin); // an earlier run has begun it
    const record = await storeInterruption(outbox, { name, call: earlier?.answered ? undefined : call });
    await scope.order.live();
    return this.#skip(task, record);
  }

  /**
   * Returns the outcome of a step whose function this host does not call. The notes and the context are as if it had.
   * @param {Task} task
   * @param {Finished} record
   */
  #skip(task, record) {
    const { scope, watch } = task;
    const { journal, halt } = this.#parts;
    for (const note of record.notes ?? []) scope.note(note);
    if (record.context && watch) {
      const hasFinished = (/** @type {string} */ name) =>
        (scope.past.recordOf(name) ?? journal.past.recordOf(name)) !== undefined;
      const error = watch.context.restore(watch.tool, record.context, hasFinished);
      if (error) halt.abort(error);
    }
    scope.throwIfStopped();
    const value = outcomeOf(record, task);
    // Older versions stored no `tookMs`, and had the tokens only inside the result.
    if (record.tookMs === undefined && !record.retried)
      for (const usage of task.usageOf?.(value) ?? []) scope.note({ usage });
    return value;
  }
}
