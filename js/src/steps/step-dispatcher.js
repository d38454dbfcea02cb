// Decides what a call such as `run.step("charge", work)` does. For example, host A has finished "model#1" and has died
// in "charge#1". Host B calls both steps again:
// - "model#1" has an outcome in the log, so the replayer returns that.
// - "charge#1" has none, so the runner calls its function again. With `repeat: false`, it ends as interrupted instead.
//
// A call can also stay pending. If the agent races `run.sleep` against a tool and returns after the tool, the sleep is
// *abandoned*, and the code that awaits it never continues.
import { RunlogError } from "../errors.js";
import { outcomeOf } from "../records/step-outcome.js";
import { isBound } from "../runtime/async-context.js";
import { SharedNameWarning } from "../runtime/determinism-warnings.js";
import { Abandoned } from "./errors.js";
import { rejectAsAbortedEarlier } from "./inbox.js";
import { startingPointOf, takeEarlierStep } from "./step-starting-point.js";
/** @import { Finished, HeldRun, Journal, Steps, Task } from "../types.js" */
/** @import { ConcurrencySlot } from "./concurrency-slot.js" */
/** @import { OpenSteps } from "./open-steps.js" */
/** @import { RunStartup } from "./run-startup.js" */
/** @import { StepReplayer } from "./step-replayer.js" */
/** @import { StepRunner } from "./step-runner.js" */
/** @import { WaitSteps } from "./wait-steps.js" */

/** Turns each call of a step into the promise that its caller gets. */
export class StepDispatcher {
  #steps;
  #heldRun;
  #startup;
  #journal;
  #openSteps;
  #slot;
  #replayer;
  #runner;
  #waitSteps;
  #sharedNameWarning = new SharedNameWarning();

  /**
   * @param {Object} dependencies
   * @param {Steps} dependencies.steps
   * @param {HeldRun} dependencies.heldRun
   * @param {RunStartup} dependencies.startup
   * @param {Journal} dependencies.journal
   * @param {OpenSteps} dependencies.openSteps
   * @param {ConcurrencySlot} dependencies.slot
   * @param {StepReplayer} dependencies.replayer
   * @param {StepRunner} dependencies.runner
   * @param {WaitSteps} dependencies.waitSteps
   */
  constructor({ steps, heldRun, startup, journal, openSteps, slot, replayer, runner, waitSteps }) {
    this.#steps = steps;
    this.#heldRun = heldRun;
    this.#startup = startup;
    this.#journal = journal;
    this.#openSteps = openSteps;
    this.#slot = slot;
    this.#replayer = replayer;
    this.#runner = runner;
    this.#waitSteps = waitSteps;
  }

  /**
   * @param {Task} task
   * @returns {Promise<any>}
   */
  perform(task) {
    const { scope } = task;
    const refusal = this.#steps.refusal(scope);
    if (refusal) return refusal;

    const record = this.#recordForFastPath(task);
    if (record) return this.#fastPath(task, record);

    const isAfterThrow = scope.ended === "failed";
    const performed = this.#steps.ready().then(() => this.#replayOrPerform(task, isAfterThrow));
    // The probe of a crash test finds the user's line in the stack trace, so it must be called synchronously.
    const outcome = this.#heldRun.probe?.step(task, performed) ?? performed;
    this.#sharedNameWarning.watch(task, outcome);
    const ended = this.#steps.track(outcome, task);

    const returned = pendingIfAbandoned(task, this.#waitSteps.abortable(task, outcome));
    // An inbox that loses a `Promise.race` against this step must not take a message.
    const reportEndToRaces = scope.races.watch(task, returned);
    void ended.then(reportEndToRaces);
    return returned;
  }

  /**
   * Returns the stored outcome of a step, if this host has read the step records already. A host that only checks the
   * agent's code against a run always takes the general path.
   * @param {Task} task
   */
  #recordForFastPath({ scope, name }) {
    if (!this.#startup.isDone || this.#heldRun.test) return undefined;
    const record = scope.past.recordOf(name);
    return record && !scope.past.isCancelled(name) ? record : undefined;
  }

  /**
   * Replays a step with only one promise. A run that wakes replays all its steps, and promises are most of that cost.
   * @param {Task} task
   * @param {Finished} record
   */
  #fastPath(task, record) {
    const { scope } = task;
    scope.order.call(task.name, task.streams);
    // The step is open until its turn comes. Meanwhile its scope must not end, and the run must not be released.
    scope.replaying.up();
    this.#openSteps.beginReplay();
    /** @type {Promise<unknown>} */
    const outcome = new Promise((resolve, reject) =>
      this.#replayer.replay(task, record, (isFailure, value) => {
        if (isFailure) outcome.catch(() => {}); // the log has the failure of a step that nobody awaits
        this.#sharedNameWarning.gotResult();
        reportEndToRaces();
        if (isFailure) reject(value);
        else resolve(value);
        scope.replaying.down();
        this.#openSteps.endReplay();
      }),
    );
    const reportEndToRaces = scope.races.watch(task, outcome);
    return outcome;
  }

  /**
   * The general path, after the step records are read.
   * @param {Task} task
   * @param {boolean} isAfterThrow whether the step was called after the code of its scope had thrown
   */
  #replayOrPerform(task, isAfterThrow) {
    const { scope, name, streams } = task;
    // The start record says where the call stands among the results of its scope, so that a later host can repeat that.
    const positionInOrder = scope.order.call(name, streams);
    const startFields = { late: isAfterThrow || undefined, ...positionInOrder };
    const record = scope.past.recordOf(name);
    // The agent has cancelled this step on an earlier host. An inbox with a signal rejects again, and any other step
    // never returns.
    if (scope.past.isCancelled(name))
      return task.awaited?.signal ? rejectAsAbortedEarlier(task) : Promise.reject(new Abandoned());
    return this.#openSteps.during(task, () =>
      record ? this.#replayer.storedOutcome(task, record) : this.#performUnfinished(task, startFields),
    );
  }

  /**
   * Performs a step that has no outcome in this run. It first waits until the scope has replayed its stored results.
   * @param {Task} task
   * @param {object} startFields
   */
  async #performUnfinished(task, startFields) {
    const { name, scope, awaited } = task;
    scope.throwIfStopped();
    const earlier = takeEarlierStep(this.#journal, task);
    await scope.order.replayed();
    // A read-only check of the agent's code only replays the records. This step would be new work, so the check ends.
    if (this.#heldRun.test?.onlyReads)
      this.#heldRun.stop(new RunlogError("released", "the check has reached the end of the records"));
    // New work needs the run's concurrency slot, which the run may have given up while it waited for a child.
    await this.#slot.take();
    scope.throwIfStopped();
    // Abandon the step if a failed attempt of its outer step has called it, and the outer step has been retried since.
    if (scope.ended === "retried") throw new Abandoned();

    const start = startingPointOf(this.#heldRun, task, earlier, startFields);
    // An earlier run has resumed the same interrupt, and has finished this step before it failed.
    const inherited = start.past.recordOf(name);
    if (inherited) return this.#replayer.inheritOutcome(task, start.startFields, inherited);
    if (!task.repeat && start.past.isCutOff(name))
      return this.#replayer.endAsInterrupted(task, start.startFields, earlier);
    if (!awaited) return this.#runner.perform(task, start);
    return outcomeOf(await this.#waitSteps.perform(task, awaited, start), task);
  }
}

/**
 * Returns a promise that settles as `outcome` does, but stays pending if the step is abandoned.
 * @param {Task} task
 * @param {Promise<unknown>} outcome
 */
function pendingIfAbandoned(task, outcome) {
  const returned = outcome.catch((error) => {
    if (!(error instanceof Abandoned)) throw error;
    // The caller may be a job in a queue that several runs share, such as a rate limiter, and `bindToRun` or `fetchFor`
    // has bound it to this run. It gets an error, because a job that never returns would block that queue.
    if (task.scope.ended && isBound())
      throw new RunlogError("run_ended", "the agent or the step of this job has ended");
    return new Promise(() => task.onAbandoned?.());
  });
  returned.catch(() => {}); // the log has the failure of a step that nobody awaits
  return returned;
}
