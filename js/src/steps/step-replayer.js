import { storeInterruption } from "../records/failed-step-outcome.js";
import { outcomeOf, storeCopy } from "../records/step-outcome.js";
/** @import { Finished, Journal, Outbox, Task } from "../types.js" */

/** Gives a step the outcome that follows from the records of earlier hosts and runs. It calls no step's function. */
export class StepReplayer {
  #journal;
  #outbox;
  #halt;

  /**
   * @param {Journal} journal
   * @param {Outbox} outbox
   * @param {AbortController} halt
   */
  constructor(journal, outbox, halt) {
    this.#journal = journal;
    this.#outbox = outbox;
    this.#halt = halt;
  }

  /**
   * Hands over the outcome that an earlier host has stored, when it is its turn.
   * @param {Task} task
   * @param {Finished} record
   * @param {(isFailure: boolean, outcome: unknown) => void} settle
   */
  replay(task, record, settle) {
    // A model can reuse the id of a tool call. So remove the step that an earlier run has for this id, or the next call
    // with the id would continue it.
    if (task.callId !== undefined) this.#journal.earlier.takeTool(task.callId);
    const handOver = () => {
      let value;
      try {
        task.scope.throwIfStopped();
        value = this.#restoreOutcome(task, record);
      } catch (error) {
        return settle(true, error);
      }
      settle(false, value);
    };
    // Only the optional steps of a retry have a `turn`: their position among the results of the failed run.
    task.scope.order.stored(task.name, handOver, record.turn);
  }

  /**
   * Like `replay`, but it returns a promise.
   * @param {Task} task
   * @param {Finished} record
   */
  storedOutcome(task, record) {
    return new Promise((resolve, reject) =>
      this.replay(task, record, (isFailure, outcome) => {
        if (isFailure) reject(outcome);
        else resolve(outcome);
      }),
    );
  }

  /**
   * Stores and returns the outcome that the step has had in an earlier run.
   * @param {Task} task
   * @param {object} startFields
   * @param {Finished} inherited
   */
  async inheritOutcome(task, startFields, inherited) {
    const record = await storeCopy(this.#outbox, startFields, inherited);
    await task.scope.order.live();
    return this.#restoreOutcome(task, record);
  }

  /**
   * Ends a step that was cut off and must not run again.
   * @param {Task} task
   * @param {object} startFields
   * @param {import("../records/steps-of-earlier-resumes.js").EarlierStep | undefined} earlier
   */
  async endAsInterrupted(task, startFields, earlier) {
    const { name, scope } = task;
    const hasBegunInThisRun = scope.past.attemptsOf(name) !== 0;
    if (!hasBegunInThisRun) await this.#outbox.storeStartRecord(name, startFields);
    // For a tool, the interruption also becomes the result of its tool call, unless the conversation has one already.
    const callWithoutResult = earlier?.answered ? undefined : task.call;
    const record = await storeInterruption(this.#outbox, { name, call: callWithoutResult });
    await scope.order.live();
    return this.#restoreOutcome(task, record);
  }

  /**
   * Returns or throws the outcome in a record. It also restores what the function has done on its host: its additions
   * to the terminal event, and its changes of the framework's context object.
   * @param {Task} task
   * @param {Finished} record
   */
  #restoreOutcome(task, record) {
    const { scope } = task;
    for (const note of record.notes ?? []) scope.note(note);
    this.#restoreContextChanges(task, record);
    scope.throwIfStopped();
    const value = outcomeOf(record, task);
    if (hasUsageOnlyInResult(record)) {
      for (const usage of task.usageOf?.(value) ?? []) scope.note({ usage });
    }
    return value;
  }

  /**
   * Applies the recorded changes of a framework's context object. A later step could depend on them, so the run fails if
   * that is not possible.
   * @param {Task} task
   * @param {Finished} record
   */
  #restoreContextChanges({ scope, watch }, record) {
    if (!record.context || !watch) return;
    const hasFinished = (/** @type {string} */ name) =>
      (scope.past.recordOf(name) ?? this.#journal.past.recordOf(name)) !== undefined;
    const error = watch.context.restore(watch.tool, record.context, hasFinished);
    if (error) this.#halt.abort(error);
  }
}

/**
 * Older versions stored no `tookMs`, and had the tokens only inside the result. A record from a failed run that this
 * one retries is excluded, because that run has counted its tokens already.
 * @param {Finished} record
 */
const hasUsageOnlyInResult = (record) => record.tookMs === undefined && !record.retried;
