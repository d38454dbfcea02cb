// A timeout, a signal or an error can end a framework's agent loop between two steps, and the agent may catch that
// error and continue. A new host must then fail at the same point, and not call the model again. So the loop stores
// that it has *given up*: a failed step with the name of its next model call, such as `model#3`. Only a retry of the
// run makes that model call. This file writes that step, and finds it on a new host.
import { blame } from "../records/error-origins.js";
import { causeIn, standInFor } from "../records/exception-codec.js";
import { StepFailed, textOf } from "./errors.js";
/** @import { Attempt, Scope } from "../types.js" */

export class AgentLoopFailure {
  #scope;
  /** The prefix of the error in the step that gives up. */
  #errorPrefix;
  /**
   * The error with which the loop gave up on an earlier host, once this host has come to that point.
   * @type {Error | undefined}
   */
  #earlierError;
  /** Whether this host has called the step that stores `#earlierError`. */
  #isReplayed = false;
  /**
   * The last model call, which agent-loop-steps.js sets. The step that gives up copies its `mark`.
   * @type {Attempt | undefined}
   */
  lastModelAttempt;

  /**
   * @param {Scope} scope
   * @param {string} framework its name in stored records
   */
  constructor(scope, framework) {
    this.#scope = scope;
    this.#errorPrefix = `${framework} has given up: `;
  }

  /** Returns the error that an earlier host has stored instead of the next model call, if the loop gave up there. */
  storedError() {
    const record = this.#scope.past.recordOf(this.#scope.nextName("model"));
    const { error, cause, stack, value } = record ?? {};
    // Old records have the text in `value.gaveUp`, or in an error without a cause.
    const text = error?.startsWith(this.#errorPrefix)
      ? error.slice(this.#errorPrefix.length)
      : /** @type {any} */ (value)?.gaveUp;
    if (typeof text !== "string") return undefined;
    // Build an error with the stored name and message. The original object existed only on the earlier host.
    return standInFor(cause ?? causeIn(text), stack);
  }

  /** Checks whether this host has come to the point where an earlier one gave up. If so, it returns the error. */
  detect() {
    this.#earlierError ??= this.storedError();
    return this.#earlierError;
  }

  throwIfDetected() {
    if (this.#earlierError) throw this.#earlierError;
  }

  /**
   * Records that this host has replayed the step that gives up, so that it is not called a second time.
   * @param {Error} error
   * @param {string} stepName
   */
  markReplayed(error, stepName) {
    this.#earlierError = blame(error, stepName);
    this.#isReplayed = true;
  }

  /**
   * Stores or replays the step that gives up, and returns the error for the agent.
   * @param {unknown} error
   * @param {Set<Promise<unknown>>} runningSteps of the loop. They end first
   * @param {boolean} lacksReply whether its last model call has failed. The run then fails if nothing follows
   */
  async store(error, runningSteps, lacksReply) {
    const scope = this.#scope;
    scope.throwIfStopped();
    await Promise.all(runningSteps);
    if (this.#isReplayed) return this.#earlierError;
    // Old runs have no such step. If the records continue without it, adding it would make the run diverge.
    if (scope.order.isBehind && !this.storedError()) return error;
    const name = scope.nextName("model");
    const failure = new StepFailed(this.#errorPrefix + textOf(error), { cause: error });
    await scope
      .step("model", (attempt) => {
        // Later runs need the attachments of the last prompt, to find those that the provider rejects.
        attempt.mark = this.lastModelAttempt?.mark;
        if (lacksReply) attempt.innerScope.note({ failedCall: name });
        return Promise.reject(failure);
      })
      .catch(ignoreStepFailure);
    return blame(this.#earlierError ?? error, name);
  }
}

/**
 * A `catch` handler that passes on every error except the failure of a step.
 * @param {unknown} error
 */
export const ignoreStepFailure = (error) => error instanceof StepFailed || Promise.reject(error);
