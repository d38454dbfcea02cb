// Makes the promise that the agent gets from a call such as `run.step("charge", work)`. The `task` describes that call.
// The promise settles with the outcome that an earlier host has stored, or else with that of performing the step now.
//
// It can also stay pending. If the agent races `run.sleep` against a tool and returns after the tool, the sleep is
// *abandoned*, and the code that awaits it never continues.
import { RunlogError } from "../errors.js";
import { isBound } from "../runtime/async-context.js";
import { SharedNameWarning } from "../runtime/determinism-warnings.js";
import { Abandoned } from "./errors.js";
import { rejectAsAbortedEarlier, rejectingOnAbort } from "./inbox.js";
/** @import { Finished, Parts, Task } from "../types.js" */

/** Turns each call of a step into the promise that its caller gets. */
export class StepCalls {
  #parts;
  #performer;
  #startup;
  /** Warns if parallel calls share a step name. */
  #sharedNames = new SharedNameWarning();

  /**
   * @param {Parts} parts
   * @param {import("./replay-or-run.js").StepPerformer} performer
   * @param {import("./run-startup.js").RunStartup} startup
   */
  constructor(parts, performer, startup) {
    this.#parts = parts;
    this.#performer = performer;
    this.#startup = startup;
  }

  /**
   * @param {Task} task
   * @returns {Promise<any>}
   */
  perform(task) {
    const { steps, heldRun, waits } = this.#parts;
    const { scope } = task;
    const refusal = steps.refusal(scope); // the scope has stopped, or the run has ended
    if (refusal) return refusal;

    const record = this.#recordForFastPath(task);
    if (record) return this.#fastPath(task, record);

    // The general path waits until the step records are read.
    const isAfterThrow = scope.ended === "failed";
    const performed = steps.ready().then(() => this.#replayOrPerform(task, isAfterThrow));
    // Only a crash test has a probe, which follows each step. It finds the user's line in the current stack trace, so
    // it must be called here, while the user's code is still on the stack.
    const outcome = heldRun.probe?.step(task, performed) ?? performed;
    this.#sharedNames.watch(task, outcome);
    const ended = steps.track(outcome, task); // the end of the run waits for this step

    // Only an inbox, the step that waits for a user message, can have an AbortSignal.
    const inboxSignal = task.awaited?.signal;
    const abortable = inboxSignal ? rejectingOnAbort(task, inboxSignal, outcome, waits) : outcome;
    const returned = pendingIfAbandoned(task, abortable);
    // An inbox that loses a `Promise.race` against this step must not take a message. `races` detects that.
    const reportEndToRaces = scope.races.watch(task, returned);
    void ended.then(reportEndToRaces);
    return returned;
  }

  /**
   * Returns the stored outcome of a step, if this host has read the step records already. A host that only checks the
   * agent's code against a run (`heldRun.test`) always takes the general path.
   * @param {Task} task
   */
  #recordForFastPath({ scope, name }) {
    if (!this.#startup.isDone || this.#parts.heldRun.test) return undefined;
    const record = scope.past.recordOf(name);
    return record && !scope.past.isCancelled(name) ? record : undefined;
  }

  /**
   * Replays a step with only one promise. A run that wakes replays all its steps, and promises are most of that cost.
   * @param {Task} task
   * @param {Finished} record
   */
  #fastPath(task, record) {
    const { openSteps } = this.#parts;
    const { scope } = task;
    // Tell the replay that the step was called, so that its stored result can get its turn.
    scope.order.call(task.name, task.streams);
    // The step is open until its turn comes. Meanwhile its scope must wait for it (`replaying`), and the host must not
    // release the run as one that only waits (`openSteps`).
    scope.replaying.up();
    openSteps.beginReplay();
    /** @type {Promise<unknown>} */
    const outcome = new Promise((resolve, reject) =>
      this.#performer.replay(task, record, (isFailure, value) => {
        if (isFailure) outcome.catch(() => {}); // the log has the failure of a step that nobody awaits
        this.#sharedNames.gotResult(); // only matters for the warning about shared names
        reportEndToRaces();
        if (isFailure) reject(value);
        else resolve(value);
        scope.replaying.down();
        openSteps.endReplay();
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
    const beginFields = { late: isAfterThrow || undefined, ...positionInOrder };
    const record = scope.past.recordOf(name);
    // The agent has cancelled this step on an earlier host. An inbox with a signal rejects again, and any other step
    // never returns.
    if (scope.past.isCancelled(name))
      return task.awaited?.signal ? rejectAsAbortedEarlier(task) : Promise.reject(new Abandoned());
    return this.#parts.openSteps.during(task, () =>
      record ? this.#storedOutcome(task, record) : this.#performer.perform(task, beginFields),
    );
  }

  /**
   * Returns a stored outcome when it is its turn.
   * @param {Task} task
   * @param {Finished} record
   */
  #storedOutcome(task, record) {
    return new Promise((resolve, reject) =>
      this.#performer.replay(task, record, (isFailure, outcome) => {
        if (isFailure) reject(outcome);
        else resolve(outcome);
      }),
    );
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
