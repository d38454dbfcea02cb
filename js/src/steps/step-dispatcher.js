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
import { Abandoned } from "./errors.js";
import { rejectAsAbortedEarlier } from "./inbox.js";
import { startingPointOf, takeEarlierStep } from "./step-starting-point.js";
import { mayGetOtherResult, unorderedError } from "./unordered-steps.js";
/** @import { Execution, Finished, HeldRun, Journal, StepCall } from "../types.js" */
/** @import { ConcurrencySlot } from "./concurrency-slot.js" */
/** @import { OpenSteps } from "./open-steps.js" */
/** @import { RunStartup } from "./run-startup.js" */
/** @import { StepReplayer } from "./step-replayer.js" */
/** @import { StepRunner } from "./step-runner.js" */
/** @import { WaitSteps } from "./wait-steps.js" */

/** Turns each call of a step into the promise that its caller gets. */
export class StepDispatcher {
  #execution;
  #heldRun;
  #halt;
  #startup;
  #journal;
  #openSteps;
  #slot;
  #replayer;
  #runner;
  #waitSteps;

  /**
   * @param {Object} dependencies
   * @param {Execution} dependencies.execution
   * @param {HeldRun} dependencies.heldRun
   * @param {AbortController} dependencies.halt
   * @param {RunStartup} dependencies.startup
   * @param {Journal} dependencies.journal
   * @param {OpenSteps} dependencies.openSteps
   * @param {ConcurrencySlot} dependencies.slot
   * @param {StepReplayer} dependencies.replayer
   * @param {StepRunner} dependencies.runner
   * @param {WaitSteps} dependencies.waitSteps
   */
  constructor({ execution, heldRun, halt, startup, journal, openSteps, slot, replayer, runner, waitSteps }) {
    this.#execution = execution;
    this.#heldRun = heldRun;
    this.#halt = halt;
    this.#startup = startup;
    this.#journal = journal;
    this.#openSteps = openSteps;
    this.#slot = slot;
    this.#replayer = replayer;
    this.#runner = runner;
    this.#waitSteps = waitSteps;
  }

  /**
   * @param {StepCall} stepCall
   * @returns {Promise<any>}
   */
  perform(stepCall) {
    const { scope } = stepCall;
    const refusal = this.#execution.refusal(scope);
    if (refusal) return refusal;
    const raceError = scope.races.begin(stepCall);
    if (raceError) {
      // The whole run fails. An agent that caught the error would leave the path that earlier hosts have recorded.
      this.#halt.abort(raceError);
      return /** @type {Promise<never>} */ (this.#execution.refusal(scope));
    }

    scope.unordered.begin(stepCall, this.#startup.isDone && scope.order.returnsDirectly(stepCall.name));
    const record = this.#recordForFastPath(stepCall);
    if (record) return this.#fastPath(stepCall, record);

    const isAfterThrow = scope.ended === "failed";
    const performed = this.#execution.ready().then(() => this.#replayOrPerform(stepCall, isAfterThrow));
    // The probe of a crash test finds the user's line in the stack trace, so it must be called synchronously.
    const outcome = this.#heldRun.probe?.step(stepCall, performed) ?? performed;
    // This reaction comes before those of the caller.
    const ended = () => scope.unordered.end(stepCall);
    outcome.then(ended, ended);
    void this.#execution.track(outcome, stepCall).then(() => scope.races.end(stepCall));
    return pendingIfAbandoned(stepCall, this.#waitSteps.abortable(stepCall, outcome));
  }

  /**
   * Returns the stored outcome of a step, if this host has read the step records already. A host that only checks the
   * agent's code against a run always takes the general path.
   * @param {StepCall} stepCall
   */
  #recordForFastPath(stepCall) {
    const { scope, name } = stepCall;
    if (!this.#startup.isDone || this.#heldRun.test || mayGetOtherResult(this.#journal, stepCall)) return undefined;
    const record = scope.past.recordOf(name);
    return record && !scope.past.isCancelled(name) ? record : undefined;
  }

  /**
   * Replays a step with only one promise. A run that wakes replays all its steps, and promises are most of that cost.
   * @param {StepCall} stepCall
   * @param {Finished} record
   */
  #fastPath(stepCall, record) {
    const { scope } = stepCall;
    scope.order.call(stepCall.name, stepCall.streams);
    // The step is open until its turn comes. Meanwhile its scope must not end, and the run must not be released.
    scope.replaying.up();
    this.#openSteps.beginReplay();
    /** @type {Promise<unknown>} */
    const outcome = new Promise((resolve, reject) =>
      this.#replayer.replay(stepCall, record, (isFailure, value) => {
        if (isFailure) outcome.catch(() => {}); // the log has the failure of a step that nobody awaits
        scope.unordered.end(stepCall);
        scope.races.end(stepCall);
        if (isFailure) reject(value);
        else resolve(value);
        scope.replaying.down();
        this.#openSteps.endReplay();
      }),
    );
    return outcome;
  }

  /**
   * The general path, after the step records are read.
   * @param {StepCall} stepCall
   * @param {boolean} isAfterThrow whether the step was called after the code of its scope had thrown
   */
  #replayOrPerform(stepCall, isAfterThrow) {
    const { scope, name, streams, racesWith } = stepCall;
    if (mayGetOtherResult(this.#journal, stepCall)) {
      // The whole run fails, and no step of it gets a result any more.
      this.#halt.abort(unorderedError(stepCall));
      scope.throwIfStopped();
    }
    // The start record says where the call stands among the results of its scope, so that a later host can repeat that.
    const positionInOrder = scope.order.call(name, streams);
    const startFields = {
      late: isAfterThrow || undefined,
      unordered: racesWith ? true : undefined,
      ...positionInOrder,
    };
    const record = scope.past.recordOf(name);
    // The agent has cancelled this step on an earlier host. An inbox with a signal rejects again, and any other step
    // never returns.
    if (scope.past.isCancelled(name))
      return stepCall.awaited?.signal ? rejectAsAbortedEarlier(stepCall) : Promise.reject(new Abandoned());
    return this.#openSteps.during(stepCall, () =>
      record ? this.#replayer.storedOutcome(stepCall, record) : this.#performUnfinished(stepCall, startFields),
    );
  }

  /**
   * Performs a step that has no outcome in this run. It first waits until the scope has replayed its stored results.
   * @param {StepCall} stepCall
   * @param {object} startFields
   */
  async #performUnfinished(stepCall, startFields) {
    const { name, scope, awaited } = stepCall;
    scope.throwIfStopped();
    const earlier = takeEarlierStep(this.#journal, stepCall);
    await scope.order.replayed();
    // A read-only check of the agent's code only replays the records. This step would be new work, so the check ends.
    if (this.#heldRun.test?.onlyReads)
      this.#heldRun.stop(new RunlogError("released", "the check has reached the end of the records"));
    // New work needs the run's concurrency slot, which the run may have given up while it waited for a child.
    await this.#slot.take();
    scope.throwIfStopped();
    // Abandon the step if a failed attempt of its outer step has called it, and the outer step has been retried since.
    if (scope.ended === "retried") throw new Abandoned();

    const start = startingPointOf(this.#heldRun, stepCall, earlier, startFields);
    // An earlier run has resumed the same interrupt, and has finished this step before it failed.
    const inherited = start.past.recordOf(name);
    if (inherited) return this.#replayer.inheritOutcome(stepCall, start.startFields, inherited);
    if (!stepCall.repeat && start.past.isCutOff(name))
      return this.#replayer.endAsInterrupted(stepCall, start.startFields, earlier);
    if (!awaited) return this.#runner.perform(stepCall, start);
    return outcomeOf(await this.#waitSteps.perform(stepCall, awaited, start), stepCall);
  }
}

/**
 * Returns a promise that settles as `outcome` does, but stays pending if the step is abandoned.
 * @param {StepCall} stepCall
 * @param {Promise<unknown>} outcome
 */
function pendingIfAbandoned(stepCall, outcome) {
  const returned = outcome.catch((error) => {
    if (!(error instanceof Abandoned)) throw error;
    // The caller may be a job in a queue that several runs share, such as a rate limiter, and `bindToRun` or `fetchFor`
    // has bound it to this run. It gets an error, because a job that never returns would block that queue.
    if (stepCall.scope.ended && isBound())
      throw new RunlogError("run_ended", "the agent or the step of this job has ended");
    return new Promise(() => stepCall.onAbandoned?.());
  });
  returned.catch(() => {}); // the log has the failure of a step that nobody awaits
  return returned;
}
