// When the agent calls a step, this file decides what happens:
// - If this run has an outcome for the step, that outcome is replayed.
// - If the step is a tool or has `repeat: false`, and an *earlier run* has its outcome, that is copied. Here, an
//   earlier run is one that resumed the same interrupt as this run, and did not finish.
// - If a step with `repeat: false` was cut off by a crash, it ends as interrupted.
// - Otherwise step-runner.js runs its function, or wait-steps.js performs its wait.
//
// A `task` is one call of a step, and its `scope` is the calling code: the agent, or the function of another step.
// `scope.past` has the step records of earlier hosts, and `scope.order` makes results reach that code in the order of
// the log.
import { firstRunOf } from "../cluster/agent-conversation-reads.js";
import { RunlogError } from "../errors.js";
import { digest } from "../platform/digest.js";
import { storeInterruption } from "../records/failed-step-outcome.js";
import { outcomeOf, storeCopy } from "../records/step-outcome.js";
import { Abandoned } from "./errors.js";
import { StepRunner } from "./step-runner.js";
import { WaitSteps } from "./wait-steps.js";
/** @import { EarlierStep } from "../records/steps-of-earlier-resumes.js" */
/** @import { Finished, Parts, Task } from "../types.js" */

/**
 * @typedef {Object} Start the starting point of a step that has no outcome in this run
 * @property {import("../records/step-history.js").StepHistory} past the step records, with those that an earlier run
 *   has for this step
 * @property {import("./scope.js").Origin} [origin] the run id and the name of the step in that earlier run
 * @property {object} begin the fields of its next start record
 * @property {() => Promise<string>} key computes its idempotency key
 */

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
   * Performs a step that has no outcome in this run. It first waits until the scope has replayed its stored results.
   * @param {Task} task
   * @param {object} beginFields the fields of the step's first start record
   */
  async perform(task, beginFields) {
    const { name, scope, awaited } = task;
    const { drainGate, heldRun, slot } = this.#parts;
    scope.throwIfStopped();
    const earlier = this.#earlierStepOf(task);
    await scope.order.replayed();
    // A read-only check of the agent's code only replays the records. This step would be new work, so the check ends.
    if (heldRun.test?.onlyReads)
      heldRun.stop(new RunlogError("released", "the check has reached the end of the records"));
    // New work needs the run's concurrency slot, which the run may have given up while it waited for a child.
    await slot.take();
    scope.throwIfStopped();
    // Abandon the step if a failed attempt of its outer step has called it, and the outer step has been retried since.
    if (scope.ended === "retried") throw new Abandoned();

    // Choose among the cases at the top of this file. An outcome in `start.past` can only be that of an earlier run.
    const start = this.#startOf(task, earlier, beginFields);
    const inherited = start.past.recordOf(name);
    if (inherited) return this.#inheritOutcome(task, start, inherited);
    if (!task.repeat && start.past.isCutOff(name)) return this.#interrupt(task, start, earlier);
    // A step has either a function, or a time, message or child that it waits for (`awaited`).
    if (!awaited) return this.#runner.perform(task, start);
    const record = await drainGate.admit(task, () => this.#waitSteps.perform(task, awaited, start));
    return outcomeOf(record, task);
  }

  /**
   * Hands over the outcome that an earlier host has stored, when it is its turn.
   * @param {Task} task
   * @param {Finished} record
   * @param {(isFailure: boolean, outcome: unknown) => void} settle
   */
  replay(task, record, settle) {
    // An earlier run's step counts only for the first use of a tool call id, since a model can reuse the id for a new
    // call. This replay is such a use, so `takeTool` removes that step.
    if (task.callId !== undefined) this.#parts.journal.earlier.takeTool(task.callId);
    // `order` calls this function when the outcome is next in the recorded order of the scope's calls and results.
    task.scope.order.stored(
      task.name,
      () => {
        let value;
        try {
          task.scope.throwIfStopped();
          value = this.#restoreOutcome(task, record);
        } catch (error) {
          return settle(true, error);
        }
        settle(false, value);
      },
      record.turn, // only on some results of a failed run that this one retries: their original order
    );
  }

  /**
   * Returns the step of an earlier run that this one continues, if any. A tool call that this run has made itself
   * continues nothing, even if the model has reused the id of an earlier call. For a tool, it also removes the earlier
   * step from the journal, so that the next use of the id does not find it.
   * @param {Task} task
   */
  #earlierStepOf({ name, callId, scope }) {
    const { earlier, toolCalls } = this.#parts.journal;
    const step = callId === undefined ? earlier.step(name) : earlier.takeTool(callId);
    if (scope.outer?.origin) return undefined; // the outer step has brought the records of its inner steps
    const isCallOfThisRun = callId !== undefined && toolCalls.ids.has(callId);
    return isCallOfThisRun ? undefined : step;
  }

  /**
   * Returns the records, the origin and the idempotency key with which a step starts.
   *
   * For example, run r1 has resumed an interrupt, begun a step and failed. Now r2 resumes the same interrupt, and calls
   * that step, so `earlier` is the step of r1. The step of r2 gets the same idempotency key. If it *continues* the step
   * of r1, it also gets its records, and r1's step is its `origin`.
   * @param {Task} task
   * @param {EarlierStep | undefined} earlier
   * @param {object} beginFields
   * @returns {Start}
   */
  #startOf({ name, scope, callId, repeat }, earlier, beginFields) {
    // Only tools and steps with `repeat: false` continue an earlier step. Other steps run again, but keep its key.
    const continued = callId !== undefined || !repeat ? earlier : undefined;
    const origin = originInOuterStep(scope, name) ?? continued;
    // The idempotency key comes from the run and the name under which the step first began, so it stays the same.
    const firstStart = origin ?? earlier ?? { runId: firstRunOf(this.#parts.heldRun), name };
    return {
      past: continued ? scope.past.continuing(name, continued) : scope.past,
      origin,
      // If an earlier host has recorded this call, its start record has these fields already.
      begin: scope.order.hasCall(name) ? {} : beginFields,
      key: () => digest(`${firstStart.runId}\0${firstStart.name}`),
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
    // `live` waits until the results that were stored earlier have reached the scope's code.
    await task.scope.order.live();
    return this.#restoreOutcome(task, record);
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
    // With `call`, the interruption also becomes the result of the tool call. Leave it out if the conversation has a
    // result for that call already (`answered`).
    const record = await storeInterruption(outbox, { name, call: earlier?.answered ? undefined : call });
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
    // The record of an older version has no token usage of its own, so take the usage from the result.
    if (isOfOlderVersion(record)) {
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
const isOfOlderVersion = (record) => record.tookMs === undefined && !record.retried;

/**
 * If the step around this one continues a step of an earlier run, this one continues the inner step with the same name
 * there. The function returns that inner step.
 * @param {Task["scope"]} scope
 * @param {string} name
 */
function originInOuterStep(scope, name) {
  const outerOrigin = scope.outer?.origin;
  if (!outerOrigin) return undefined;
  return { runId: outerOrigin.runId, name: `${outerOrigin.name}/${name.slice(scope.prefix.length)}` };
}
