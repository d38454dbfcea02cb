import { storeInterruption } from "../records/failed-step-outcome.js";
import { outcomeOf, storeCopy } from "../records/step-outcome.js";
/** @import { AppendQueue, Finished, Journal, StepCall } from "../types.js" */

/** Gives a step the outcome that follows from the records of earlier hosts and runs. It calls no step's function. */
export class StepReplayer {
  #journal;
  #appendQueue;
  #halt;

  /**
   * @param {Journal} journal
   * @param {AppendQueue} appendQueue
   * @param {AbortController} halt
   */
  constructor(journal, appendQueue, halt) {
    this.#journal = journal;
    this.#appendQueue = appendQueue;
    this.#halt = halt;
  }

  /**
   * Hands over the outcome that an earlier host has stored, when it is its turn.
   * @param {StepCall} stepCall
   * @param {Finished} record
   * @param {(isFailure: boolean, outcome: unknown) => void} settle
   */
  replay(stepCall, record, settle) {
    // A model can reuse the id of a tool call. So remove the step that an earlier run has for this id, or the next call
    // with the id would continue it.
    if (stepCall.callId !== undefined) this.#journal.earlier.takeTool(stepCall.callId);
    const handOver = () => {
      let value;
      try {
        stepCall.scope.throwIfStopped();
        value = this.#restoreOutcome(stepCall, record);
      } catch (error) {
        return settle(true, error);
      }
      settle(false, value);
    };
    // Only the optional steps of a retry have a `turn`: their position among the results of the failed run.
    stepCall.scope.order.stored(stepCall.name, handOver, record.turn);
  }

  /**
   * Like `replay`, but it returns a promise.
   * @param {StepCall} stepCall
   * @param {Finished} record
   */
  storedOutcome(stepCall, record) {
    return new Promise((resolve, reject) =>
      this.replay(stepCall, record, (isFailure, outcome) => {
        if (isFailure) reject(outcome);
        else resolve(outcome);
      }),
    );
  }

  /**
   * Stores and returns the outcome that the step has had in an earlier run.
   * @param {StepCall} stepCall
   * @param {object} startFields
   * @param {Finished} inherited
   */
  async inheritOutcome(stepCall, startFields, inherited) {
    const record = await storeCopy(this.#appendQueue, startFields, inherited);
    await stepCall.scope.order.live();
    return this.#restoreOutcome(stepCall, record);
  }

  /**
   * Ends a step that was cut off and must not run again.
   * @param {StepCall} stepCall
   * @param {object} startFields
   * @param {import("../records/steps-of-earlier-resumes.js").EarlierStep | undefined} earlier
   */
  async endAsInterrupted(stepCall, startFields, earlier) {
    const { name, scope, marksCutOff } = stepCall;
    const hasBegunInThisRun = scope.past.attemptsOf(name) !== 0;
    if (!hasBegunInThisRun) await this.#appendQueue.storeStartRecord(name, startFields);
    // For a tool, the interruption also becomes the result of its tool call, unless the conversation has one already.
    const callWithoutResult = earlier?.answered ? undefined : stepCall.call;
    const record = await storeInterruption(this.#appendQueue, { name, call: callWithoutResult, marksCutOff });
    await scope.order.live();
    return this.#restoreOutcome(stepCall, record);
  }

  /**
   * Returns or throws the outcome in a record. It also restores what the function has done on its host: its additions
   * to the terminal event, and its changes of the framework's context object.
   * @param {StepCall} stepCall
   * @param {Finished} record
   */
  #restoreOutcome(stepCall, record) {
    const { scope } = stepCall;
    for (const note of record.notes ?? []) scope.note(note);
    this.#restoreContextChanges(stepCall, record);
    scope.throwIfStopped();
    const value = outcomeOf(record, stepCall);
    if (hasUsageOnlyInResult(record)) {
      for (const usage of stepCall.usageOf?.(value) ?? []) scope.note({ usage });
    }
    return value;
  }

  /**
   * Applies the recorded changes of a framework's context object. A later step could depend on them, so the run fails
   * if that is not possible.
   * @param {StepCall} stepCall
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
 * Old records have no `tookMs`, and have the tokens only inside the result. A record from a failed run that this
 * one retries is excluded, because that run has counted its tokens already.
 * @param {Finished} record
 */
const hasUsageOnlyInResult = (record) => record.tookMs === undefined && !record.retried;
