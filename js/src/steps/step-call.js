// The promise that the agent gets when it calls a step. It settles with the outcome that an earlier host has stored, or
// else with the outcome of performing the step now (replay-or-run.js).
//
// A step is *abandoned* if it still waits when the code that has called it ends. Its promise then never settles.
//
// The *journal* has the step records of earlier hosts. A host reads it before its first step. An *inbox* is a step that
// waits for a user message. It must not take one after the agent has aborted it, or has stopped awaiting it because
// another promise has won a `Promise.race`.
//
// A scope's *replay order* gives its code the stored results in the order in which an earlier host has got them.
import { RunlogError } from "../errors.js";
import { isBound } from "../runtime/async-context.js";
import { SharedNames } from "../runtime/determinism-warnings.js";
import { Abandoned } from "./errors.js";
import { rejectAsAbortedEarlier, rejectingOnAbort } from "./inbox.js";
/** @import { Attempt, Finished, Parts, Scope, Usage } from "../types.js" */
/** @import { Awaited } from "./wait-steps.js" */

/**
 * @typedef {Object} Call the options of one call of a step. A `Task` has these and those of `Subject`, such as the name
 * @property {Scope} scope the code that has called it: the agent, or the function of another step
 * @property {(attempt: Attempt) => unknown} [work] its function
 * @property {Awaited} [awaited] instead of `work`: the time, message or child that it waits for
 * @property {boolean} repeat whether it runs again after a crash has cut it off
 * @property {import("./retry.js").Retry} [retry]
 * @property {number} [timeoutMs] of each attempt
 * @property {AbortSignal} [endsWith] the attempt times out when this aborts
 * @property {AbortSignal} [hurriesWith] the delay before the next attempt ends when it aborts
 * @property {boolean} [streams] code outside the step sees its progress, as the callbacks of a model call do
 * @property {() => void} [onAbandoned] says that the step will never return
 * @property {boolean} [pulled] it only advances while code outside it reads its stream, and that code can call steps
 * @property {boolean} [doubtful] it may have been called inside another step. A runtime without AsyncLocalStorage
 *   cannot tell that after an `await`
 * @property {string} [callId] for the step of a tool, the id of its tool call
 * @property {(value: any) => Usage[]} [usageOf] finds the tokens in a result that an older version has stored
 * @property {import("../context/change-tracker.js").Watch} [watch] tracks the changes of a framework's context object
 * @property {import("../runtime/inbox-consumers.js").InboxConsumers} [audience] of an inbox without an AbortSignal:
 *   finds out whether any code still awaits the inbox, or whether it has lost a race
 * @property {boolean} [isDecided] the result of an inbox is on its way to the log, so an abort comes too late
 * @typedef {import("../records/step-outcome.js").Subject & Call} Task
 */

/** Turns each call of a step into the promise that its caller gets. */
export class StepCalls {
  #parts;
  #performer;
  #startup;
  /** Warns if parallel calls share a step name. */
  #sharedNames = new SharedNames();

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
   * Returns the promise that the agent gets for a step. It has the stored outcome, or else the step is performed.
   * @param {Task} task
   * @returns {Promise<any>}
   */
  perform(task) {
    const { steps, heldRun, waits } = this.#parts;
    const { scope } = task;
    const inboxSignal = task.awaited?.signal;
    const refusal = steps.refusal(scope);
    if (refusal) return refusal;

    // The fast path: the journal is read already, and has the outcome of this step.
    const record = this.#recordForFastPath(task);
    if (record) return this.#replayFast(task, record);

    const isAfterThrow = scope.ended === "failed";
    const performed = steps.ready().then(() => this.#replayOrPerform(task, isAfterThrow));
    // Only a crash test has a probe, which follows each step. It finds the user's line in the current stack trace, so
    // it must be called here, while the user's code is still on the stack.
    const outcome = heldRun.probe?.step(task, performed) ?? performed;
    this.#sharedNames.watch(task, outcome);
    const ended = steps.track(outcome, task);

    const abortable = inboxSignal ? rejectingOnAbort(task, inboxSignal, outcome, waits) : outcome;
    const returned = pendingIfAbandoned(task, abortable);
    // An inbox can lose a race against this step. So the scope's race detection watches the step, and `reportEnd` tells
    // it when the step has ended.
    const reportEnd = scope.races.watch(task, returned);
    void ended.then(reportEnd);
    return returned;
  }

  /**
   * The general path: it replays or performs a step, after the journal has been read.
   * @param {Task} task
   * @param {boolean} isAfterThrow whether the step was called after the code of its scope had thrown
   */
  #replayOrPerform(task, isAfterThrow) {
    const { scope, name, streams } = task;
    // Tell the replay order about this call. For a new step, it returns what a later host needs to repeat that order.
    const positionInOrder = scope.order.call(name, streams);
    // The fields of the step's start record, if the step is performed now. `late` is the stored name of `isAfterThrow`.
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

  /**
   * Returns the stored outcome of a step, if the journal is read already. A host that only checks the agent's code
   * against a run (`heldRun.test`) always takes the general path.
   * @param {Task} task
   */
  #recordForFastPath({ scope, name }) {
    if (!this.#startup.isDone || this.#parts.heldRun.test) return undefined;
    const record = scope.past.recordOf(name);
    return record && !scope.past.isCancelled(name) ? record : undefined;
  }

  /**
   * The fast path, with only one promise. A run that wakes replays all its steps, and promises are most of that cost.
   * @param {Task} task
   * @param {Finished} record
   */
  #replayFast(task, record) {
    const { openSteps } = this.#parts;
    const { scope } = task;
    scope.order.call(task.name, task.streams);
    // The step counts as open until its turn in the replay order comes. The scope counts it so that it can wait for its
    // own steps, and `openSteps` counts it so that the host does not release the run as one that only waits.
    scope.replaying.up();
    openSteps.beginReplay();
    /** @type {Promise<unknown>} */
    const outcome = new Promise((resolve, reject) =>
      this.#performer.replay(task, record, (isFailure, value) => {
        if (isFailure) outcome.catch(() => {}); // the log has the failure of a step that nobody awaits
        this.#sharedNames.gotResult();
        reportEnd();
        if (isFailure) reject(value);
        else resolve(value);
        scope.replaying.down();
        openSteps.endReplay();
      }),
    );
    const reportEnd = scope.races.watch(task, outcome);
    return outcome;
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
