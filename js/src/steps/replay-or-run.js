// Gives a step its outcome. For example, host A has finished "model#1" and has died in "charge#1". Host B calls both
// steps again:
// - "model#1" has an outcome in the log, so `replay` returns that.
// - "charge#1" has none, so `perform` runs its function again. With `repeat: false`, it ends as interrupted instead.
//
// A `task` is one call of a step (task.js). Its `scope.order` makes outcomes reach the calling code in the order of the
// log, so that all hosts see the same order.
import { RunlogError } from "../errors.js";
import { storeInterruption } from "../records/failed-step-outcome.js";
import { outcomeOf, storeCopy } from "../records/step-outcome.js";
import { Abandoned } from "./errors.js";
import { StepRunner } from "./step-runner.js";
import { startingPointOf, takeEarlierStep } from "./step-starting-point.js";
import { WaitSteps } from "./wait-steps.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/** Decides what a step does: it returns a record, is interrupted, waits, or runs its function. */
export class StepPerformer {
  #parts;
  #runner;
  #waitSteps;

  /** @param {Parts} parts the objects that all steps of a run share, such as its journal and its queue of appends */
  constructor(parts) {
    this.#parts = parts;
    this.#runner = new StepRunner(parts);
    this.#waitSteps = new WaitSteps(parts);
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
    if (task.callId !== undefined) this.#parts.journal.earlier.takeTool(task.callId);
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
   * Performs a step that has no outcome in this run. It first waits until the scope has replayed its stored results.
   * @param {Task} task
   * @param {object} beginFields the fields of the step's first start record
   */
  async perform(task, beginFields) {
    const { name, scope, awaited } = task;
    const { drainGate, heldRun, journal, slot } = this.#parts;
    scope.throwIfStopped();
    // The same step in an earlier run that resumed the same interrupt, if there is one.
    const earlier = takeEarlierStep(journal, task);
    await scope.order.replayed();
    // A read-only check of the agent's code only replays the records. This step would be new work, so the check ends.
    if (heldRun.test?.onlyReads)
      heldRun.stop(new RunlogError("released", "the check has reached the end of the records"));
    // New work needs the run's concurrency slot, which the run may have given up while it waited for a child.
    await slot.take();
    scope.throwIfStopped();
    // Abandon the step if a failed attempt of its outer step has called it, and the outer step has been retried since.
    if (scope.ended === "retried") throw new Abandoned();

    // `start` has the step's key and the fields of its start record. Its `past` can include the records of `earlier`.
    const start = startingPointOf(heldRun, task, earlier, beginFields);
    // An earlier run has resumed the same interrupt, and has finished this step before it failed.
    const inherited = start.past.recordOf(name);
    if (inherited) return this.#inheritOutcome(task, start.begin, inherited);
    if (!task.repeat && start.past.isCutOff(name)) return this.#interrupt(task, start.begin, earlier);
    // A step has either a function, or a time, message or child that it waits for (`awaited`).
    if (!awaited) return this.#runner.perform(task, start);
    // During a drain, `admit` can keep the wait from beginning. It then rejects when the run is released.
    const record = await drainGate.admit(task, () => this.#waitSteps.perform(task, awaited, start));
    return outcomeOf(record, task);
  }

  /**
   * Stores and returns the outcome that the step has had in an earlier run.
   * @param {Task} task
   * @param {object} begin the fields of its start record
   * @param {Finished} inherited
   */
  async #inheritOutcome(task, begin, inherited) {
    const record = await storeCopy(this.#parts.outbox, begin, inherited);
    // `live` waits until the results that were stored earlier have reached the scope's code.
    await task.scope.order.live();
    return this.#restoreOutcome(task, record);
  }

  /**
   * Ends a step that was cut off and must not run again.
   * @param {Task} task
   * @param {object} begin the fields of its start record
   * @param {import("../records/steps-of-earlier-resumes.js").EarlierStep | undefined} earlier
   */
  async #interrupt(task, begin, earlier) {
    const { name, scope } = task;
    const { outbox } = this.#parts;
    const hasBegunInThisRun = scope.past.attemptsOf(name) !== 0;
    if (!hasBegunInThisRun) await outbox.storeBegin(name, begin);
    // For a tool, the interruption also becomes the result of its tool call, unless the conversation has one already.
    const callWithoutResult = earlier?.answered ? undefined : task.call;
    const record = await storeInterruption(outbox, { name, call: callWithoutResult });
    await scope.order.live();
    return this.#restoreOutcome(task, record);
  }

  /**
   * Returns or throws the outcome in a record. It also restores what the function has done on its host: its additions
   * to the terminal event (`notes`), and its changes of the framework's context object.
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
   * Applies the recorded changes of a framework's context object, which the task's `watch` tracks. A later step could
   * depend on them, so the run fails if that is not possible.
   * @param {Task} task
   * @param {Finished} record
   */
  #restoreContextChanges({ scope, watch }, record) {
    if (!record.context || !watch) return;
    const { journal, halt } = this.#parts;
    const hasFinished = (/** @type {string} */ name) =>
      (scope.past.recordOf(name) ?? journal.past.recordOf(name)) !== undefined;
    const error = watch.context.restore(watch.tool, record.context, hasFinished);
    if (error) halt.abort(error);
  }
}

/**
 * Older versions stored no `tookMs`, and had the tokens only inside the result. A record from a failed run that this
 * one retries is excluded, because that run has counted its tokens already.
 * @param {Finished} record
 */
const hasUsageOnlyInResult = (record) => record.tookMs === undefined && !record.retried;
